import assert from 'node:assert/strict';
import { kubectl, getSpec, see, press, choose, scrollsSideways, open, findViolations } from '../browser.js';

const isChosen = (page, name) => page.getByRole('radio', { name }).isChecked();
const alerts = (page) => page.getByRole('alert').allInnerTexts();

// review checks a page at both widths, and writes its screenshots to .local/screenshots.
async function review(page, name) {
  assert.deepEqual(await findViolations(page), []);
  for (const [device, width] of [['phone', 390], ['desktop', 1280]]) {
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: `../../../.local/screenshots/${name}-${device}.png`, fullPage: true });
    assert.equal(await scrollsSideways(page), false, `${name} on the ${device}`);
  }
}

export default {
  async doubleClick(address) {
    const page = await open(address);
    const session = await page.context().newCDPSession(page);
    await session.send('Network.enable');
    const setLatency = (latency) =>
      session.send('Network.emulateNetworkConditions', { offline: false, latency, downloadThroughput: -1, uploadThroughput: -1 });
    // A live update could take the button away between the clicks.
    await session.send('Network.setBlockedURLs', { urls: ['*/events/*'] });
    let posts = 0;
    page.on('request', (request) => { posts += request.method() === 'POST'; });

    const pressTwice = async (name) => {
      const button = page.getByRole('button', { name });
      await button.scrollIntoViewIfNeeded();
      posts = 0;
      await setLatency(1500);
      const loaded = page.waitForEvent('load');
      await button.evaluate((element) => {
        setTimeout(() => element.click(), 0);
        setTimeout(() => element.click(), 500);
      });
      await loaded;
      await setLatency(0);
      assert.equal(posts, 2, `submissions of ${name}`);
      assert.deepEqual(await alerts(page), [], name);
    };

    await page.visit('inbox/pay');
    await choose(page, 'approve');
    await pressTwice('Send reply');

    await page.visit('inbox/decide');
    await choose(page, 'Abandon');
    await pressTwice('Decide');

    await page.visit('conversation/retry');
    await page.getByText('Retry this job').click();
    for (const box of await page.getByRole('checkbox').all()) await box.check();
    await pressTwice('Retry the job');

    kubectl('wait', 'dlg/retry', '--for=jsonpath={.status.delivery.retry}=1');
    kubectl('wait', 'dlg/retry', '--for=jsonpath={.status.phase}=Failed');
    await page.visit('conversation/retry');
    await page.getByText('Mark this job as done').click();
    await pressTwice('Mark as done');

    await page.visit('conversation/draft');
    await page.getByRole('textbox').fill('Shorter');
    await pressTwice('Ask for a revision');
  },

  async keepChoice(address) {
    const page = await open(address);
    await page.visit('inbox/pay');
    await page.getByRole('textbox').fill('Looks good');
    await choose(page, 'approve');
    await press(page, 'Send reply');
    await see(page, 'an approval takes no text');
    assert.ok(await isChosen(page, 'approve'));
    assert.equal(await page.getByRole('textbox').inputValue(), 'Looks good');

    await page.getByRole('textbox').fill('');
    await press(page, 'Send reply');
    assert.deepEqual(getSpec('pay-reply-1').message.parts, [{ text: 'approve' }]);
  },

  async adoptWrongTask(address) {
    const page = await open(address);
    await page.visit('inbox/lost');
    assert.equal(await page.locator(':checked').count(), 0);
    await choose(page, 'adopt');
    await page.getByLabel('Note').fill('I have asked');
    await press(page, 'Decide');
    await see(page, 'the task id is missing');
    assert.ok(await isChosen(page, 'adopt'));

    await page.getByLabel('Task id').fill('t-404');
    await press(page, 'Decide');
    await see(page.getByRole('alert'), /wasn't applied.*t-404/s);
    assert.ok(await isChosen(page, 'adopt'));
    assert.equal(await page.getByLabel('Task id').inputValue(), 't-404');
    assert.equal(await page.getByLabel('Note').inputValue(), 'I have asked');
    await review(page, 'wrong-task');
  },

  async abandonReply(address) {
    const page = await open(address);
    await page.visit('inbox/pay');
    assert.doesNotMatch(await page.innerText('main'), /has no open question/);
    await Promise.all([page.waitForEvent('load'), page.getByRole('link', { name: 'Decide about the reply' }).click()]);
    await see(page.locator('.sheet'), 'Pay 10?');
    await page.locator('article').getByRole('link', { name: 'Pay the suppliers' }).waitFor();
    await review(page, 'unknown-reply');

    await choose(page, 'Abandon');
    await press(page, 'Decide');
    await see(page, 'may have reached the agent');
    assert.doesNotMatch(await page.innerText('main'), /didn't reach/);
    await review(page, 'abandoned-reply');
  },

  async actOnCanceledJob(address) {
    const page = await open(address);
    const cancel = (name) => kubectl('patch', 'dlg', name, '--type=merge', '-p', '{"spec":{"cancel":true}}');
    await page.visit('conversation/failed');
    await page.getByText('Mark this job as done').click();
    cancel('failed');
    await press(page, 'Mark as done');
    assert.match((await alerts(page)).join(), /failed was canceled/);
    assert.equal(getSpec('failed').resolution, undefined);

    cancel('lost');
    await page.visit('inbox/lost');
    await see(page, 'Abandon it');
    assert.equal(await page.getByRole('radio', { name: 'resend' }).count(), 0);
  },

  async reviseNewestVersion(address) {
    const page = await open(address);
    await page.visit('conversation/report');
    await page.getByRole('textbox').fill('Shorter');
    await press(page, 'Ask for a revision');

    await page.getByRole('textbox').fill('In French');
    const status = { phase: 'Completed', taskId: 't-2', observedGeneration: 1 };
    kubectl('patch', 'dlg', 'report-refine-1', '--subresource=status', '--type=merge', '-p', JSON.stringify({ status }));
    await page.locator('.speaker .state.Completed').nth(1).waitFor();
    assert.deepEqual(await alerts(page), []);
    await press(page, 'Ask for a revision');
    await see(page, 'In French');
  },

  async rejectForm(address) {
    const page = await open(address);
    await page.visit('inbox/pay');
    await choose(page, 'Approve');
    assert.equal(await page.locator('input:invalid').count(), 0);
    await press(page, 'Send reply');
    await see(page.locator('.field'), /it needs a value/i);

    await page.getByRole('spinbutton').fill('-5');
    await choose(page, 'Reject');
    await press(page, 'Send reply');
    assert.deepEqual(getSpec('pay-reply-1').message.parts, [{ text: 'reject' }, { data: { approved: false } }]);
  },

  async checkSchema(address) {
    const page = await open(address);
    await page.visit('inbox/print');
    assert.deepEqual(await page.locator('.field b').allInnerTexts(), ['Speed', 'Copies', 'Rate', 'Day', 'Address']);
    await see(page, 'default: Standard');
    await see(page, 'at least 1, at most 10');
    assert.equal(await page.locator(':checked').count(), 0);
    const copies = page.getByRole('spinbutton', { name: 'Copies' });
    assert.equal(await copies.inputValue(), '2');

    await choose(page, 'Express');
    await copies.fill('99');
    await page.getByRole('spinbutton', { name: 'Rate' }).fill('.5');
    await page.locator('[type=date]').fill('2026-09-30');
    await page.getByRole('textbox', { name: 'Address' }).fill('Main Street\nLeeds');
    assert.equal(await page.locator('input:invalid').count(), 1);
    await page.locator('form').evaluate((form) => { form.noValidate = true; });
    await press(page, 'Send reply');
    await see(page.getByRole('alert'), 'correct “Copies”');
    await see(page.getByRole('group', { name: 'Copies' }), /the form asks for at most 10/i);
    await review(page, 'schema');

    await copies.fill('10');
    await press(page, 'Send reply');
    const want = { speed: 'x2', copies: 10, rate: 0.5, day: '2026-09-30', address: 'Main Street\nLeeds' };
    assert.deepEqual(getSpec('print-reply-1').message.parts[1].data, want);
  },
};
