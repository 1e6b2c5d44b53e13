import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { kubectl, see, press, choose, scrollsSideways, open, findViolations } from '../browser.js';

// inspect checks the page at desktop and phone width, and writes its screenshots to .local/screenshots.
async function inspect(page, name) {
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    assert.equal(await scrollsSideways(page), false);
    await page.screenshot({ path: `../../../.local/screenshots/${name}-${width}.png`, fullPage: true });
  }
  assert.deepEqual(await findViolations(page), []);
}

export default {
  async readResend(address) {
    const page = await open(address);
    await page.visit('inbox/pay');
    await choose(page, 'resend the message');
    await press(page, 'Decide');

    await page.visit('conversation/pay');
    await see(page.locator('#summary'), 'Completed');
    const timeline = await page.innerText('.timeline');
    assert.match(timeline, /sent again at a user's request, so the work may have been done twice[^]*anna chose Resend/);
    assert.doesNotMatch(timeline, /found/);
    await inspect(page, 'resend');
  },

  async readAbandonedReply(address) {
    const page = await open(address);
    await page.visit('conversation/pay');

    const timeline = await page.innerText('.timeline');
    assert.match(timeline, /Pay 500\?[^]*wrote a reply[^]*the agent may have it[^]*admin chose Abandon/);
    assert.doesNotMatch(timeline, /abandoned\s+abandoned/i);
    await inspect(page, 'abandoned-reply');
  },

  async readHeldUpSchedules(address) {
    const page = await open(address);
    page.setDefaultTimeout(90_000); // the next run is due within a minute
    await page.visit('schedules');

    await see(page.locator('#schedule-down'), /run down-1 is waiting: .*connection refused/);
    await see(page.locator('#schedule-slow'), /a due run can't start until slow-\S+ ends/);
    assert.deepEqual(await page.locator('h2 + .state').allInnerTexts(), ['Runs are held up', 'Runs are held up']);
    await inspect(page, 'held-up');
  },

  async startAwaitedJob(address, token) {
    const page = await open(address);
    await page.visit('conversation/sum');
    await see(page, '1 of 2 done');
    await inspect(page, 'waiting-summary');

    await page.getByRole('link', { name: 'later', exact: true }).first().click();
    const command = await page.getByText('To start it now instead').locator('code').innerText();
    await inspect(page, 'start-now');
    execSync(`${command} --token=${token}`); // a page never shows the credentials
    await see(page.locator('#summary'), 'Completed');
  },

  async readLastResponse(address) {
    const page = await open(address);
    await page.visit('agents');

    await see(page.locator('#agent-good'), 'Last responded on');
    assert.doesNotMatch(await page.innerText('#agent-finance'), /Last responded/);
    await inspect(page, 'last-response');
  },

  async loseAccess(address) {
    const page = await open(address);
    page.setDefaultTimeout(120_000); // an idle page learns it when it renews its stream
    await page.visit('work');
    await see(page, 'Live');

    kubectl('delete', 'rolebindings', '--all');
    await see(page, 'You may no longer read this namespace');
    await inspect(page, 'revoked');
  },

  async readCancellations(address) {
    const page = await open(address);
    const effects = { unknown: 'The message is never sent again', failed: "The job can't be retried" };

    for (const [name, effect] of Object.entries(effects)) {
      await page.visit(`conversation/${name}`);
      await page.getByText('Cancel this job').click();
      const before = Date.now() - 1000;
      await press(page, 'Cancel the job');

      const entry = page.locator('.timeline > li', { hasText: 'a cancellation was requested' });
      await see(entry, `by anna with the plugin or the web UI. ${effect}`);
      assert.ok(Date.parse(await entry.locator('time').getAttribute('datetime')) >= before);
      await inspect(page, `canceled-${name}`);
    }
  },

  async readRevisions(address) {
    const page = await open(address);
    await page.visit('conversation/first');
    assert.match(await page.innerText('main'), /Latest revision: third Failed/);
    assert.match(await page.innerText('.timeline'), /a revision of first[^]*a revision of second/i);
    await inspect(page, 'failed-revision');

    kubectl('delete', 'delegation', 'second');
    await see(page, 'is a later version in the same context. It revises second (deleted)');
    await inspect(page, 'deleted-version');

    await page.getByRole('link', { name: 'third' }).click();
    await see(page, 'asked for a revision of second (deleted)');
  },
};
