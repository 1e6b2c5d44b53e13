import assert from 'node:assert/strict';
import { incidents, kubectl, getSpec, delegate, see, press, choose, scrollsSideways, measure, open, findViolations, tabTo } from '../browser.js';

export default {
  async approve(address) {
    const page = await open(address);
    await see(page, 'Nothing is waiting');
    await see(page, 'Live');

    delegate('mine');
    await measure('from creation to the question', () => see(page, 'found in ledger.csv'));
    assert.equal(await page.title(), '(1) Waiting for you');
    assert.deepEqual(await page.getByRole('button').allInnerTexts(), ['Send reply']);

    await choose(page, 'Approve');
    await page.evaluate(() => document.addEventListener('submit', () => sessionStorage.setItem('submitted', 'yes'), true));
    await page.keyboard.press('Enter');
    assert.equal(await page.evaluate(() => sessionStorage.getItem('submitted')), null, 'only the button sends');
    await press(page, 'Send reply');
    await see(page.locator('#receipt'), /^Completed$/);
    await see(page.getByRole('region', { name: 'Replied' }), 'ben replied “approve”');
    await page.getByRole('heading', { name: 'Reconciliation of 2026-09' }).waitFor();
    assert.equal(await page.title(), 'Waiting for you');
  },

  async readGrounds(address) {
    const page = await open(address);
    await page.visit('inbox/mine');
    const grounds = page.locator('.grounds');
    await see(grounds, 'read_logs (1 succeeded, 0 failed)');
    await page.getByRole('heading', { name: "The model's words before it asked, unchecked" }).waitFor();

    const quote = grounds.locator('blockquote');
    assert.match(await quote.innerText(), /^The logs show OutOfMemory\. Approve restart .* <div class="sheet call">.*approve$/);
    assert.equal(await quote.locator('*').count(), 0, 'the words are only text');

    const calls = await page.locator('.call').allInnerTexts();
    assert.equal(calls.length, 1);
    assert.match(calls[0], /checkout/);
    assert.doesNotMatch((await page.locator('.sheet').allInnerTexts()).join(), /staging/);

    assert.deepEqual(await findViolations(page), []);
    await page.screenshot({ path: '../../../.local/screenshots/grounds.png' });
    await page.setViewportSize({ width: 360, height: 740 });
    assert.equal(await scrollsSideways(page), false);

    await choose(page, 'Approve');
    await press(page, 'Send reply');
    await see(page.locator('#receipt'), /^Completed$/);
    assert.doesNotMatch(await page.innerText('main'), /OutOfMemory/);
  },

  async cancelAndRetry(editor, approver) {
    const [page, reader] = await Promise.all([open(editor), open(approver, { javaScriptEnabled: false })]);
    const actions = [
      { name: 'running', verb: 'Cancel', before: 'Working', after: 'Canceled' },
      { name: 'failed', verb: 'Retry', before: 'Failed', after: 'Completed' },
    ];

    for (const { name, verb, before, after } of actions) {
      await reader.visit(`conversation/${name}`);
      await see(reader, before);
      assert.equal(await reader.locator('form').count(), 0);

      await page.visit(`conversation/${name}`);
      assert.doesNotMatch(await page.innerText('main'), /TASK_STATE|Somebody/);
      assert.equal(await page.getByRole('button').count(), 0, `${verb} takes two steps`);
      await page.getByText(`${verb} this job`).press('Enter');
      assert.deepEqual(await findViolations(page), []);
      await press(page, `${verb} the job`);
      await see(page.locator('.speaker'), after);
    }
  },

  async forceRetry(address) {
    const page = await open(address, { javaScriptEnabled: false });
    await page.visit('conversation/mine');
    await page.getByText('Retry this job').click();
    await see(page, 'the work may be done twice');
    assert.equal(await page.locator('[name=force]:invalid').count(), 1);
    await page.getByRole('checkbox').check();
    await press(page, 'Retry the job');
    await see(page, 'A retry is requested');
    assert.equal(getSpec('mine').retryRequest.force, true);
  },

  async fillSchema(address) {
    const page = await open(address);
    await see(page.locator('.sheet'), 'Three open items');
    assert.equal(await page.locator('.sheet a[rel="noopener noreferrer"]').getAttribute('href'), 'https://rates.example.com/2026-09');
    await choose(page, 'CHF');
    await choose(page, 'No');
    await page.getByRole('spinbutton', { name: 'Closing rate' }).fill('1.07');
    await press(page, 'Send');
    const data = { currency: 'CHF', final: false, rate: 1.07 };
    assert.deepEqual(getSpec('mine-reply-1').message.parts, [{ text: JSON.stringify(data) }, { data }]);
  },

  async replyTwice(...addresses) {
    const pages = await Promise.all(addresses.map((address) => open(address)));
    const prepare = (name) => Promise.all(pages.map((page) => page.visit(`inbox/${name}`).then(() => choose(page, 'Approve'))));
    await prepare('mine');
    await Promise.all(pages.map((page) => press(page, 'Send')));
    const { author } = getSpec('mine-reply-1');
    const loser = pages[author === 'anna' ? 1 : 0];
    await see(loser, 'Nothing was sent');
    await see(loser.locator('#receipt'), `${author} replied`);

    const [current, stale] = pages;
    await prepare('pay');
    const reader = await open(stale.url());
    await reader.route('**/events/*', (route) => route.abort());
    await reader.reload();
    await press(current, 'Send');
    await see(stale.locator('.queue'), 'Pay 9999?');
    await see(stale.locator('.sheet'), 'Pay 10?');
    await press(stale, 'Send');
    await see(stale, 'Nothing was sent: the question has changed');
    await see(stale.locator('.sheet'), 'Pay 9999?');
    assert.equal(await stale.locator(':checked:not([value=""])').count(), 0);

    // A page that was offline meanwhile doesn't swap the question, although its form is untouched.
    await reader.unrouteAll();
    await see(reader, 'This has changed');
    await see(reader.locator('.sheet'), 'Pay 10?');
  },

  async typeDuringUpdate(address) {
    const page = await open(address, { viewport: { width: 1280, height: 400 } });
    const text = page.getByRole('textbox');
    await text.click();
    await text.pressSequentially('Let me ');
    const position = await text.boundingBox();
    assert.ok(await page.evaluate(() => scrollY) > 0);

    delegate('another');
    kubectl('delegation', 'reply', 'mine', 'reject');
    await see(page, 'This has changed');
    await page.locator('[id$="/another"]').waitFor();
    assert.deepEqual(await text.boundingBox(), position);

    await page.keyboard.type('check');
    assert.equal(await text.inputValue(), 'Let me check');
    await page.keyboard.press('Control+Enter');
    await see(page, /Nothing was sent.*You wrote: Let me check/);

    await page.route('**', (route) => route.abort());
    delegate('unseen');
    await see(page, 'Offline. Last update');
  },

  async keepUnchangedPage(address) {
    const page = await open(address);
    await page.visit('conversation/report');
    await see(page, 'Live');
    const title = await page.title();
    const statuses = new Set();
    page.on('response', (response) => response.url().endsWith('/report') && statuses.add(response.status()));
    const setPhase = (phase) => kubectl('patch', 'dlg', 'lost', '--subresource=status', '--type=merge', '-p', JSON.stringify({ status: { phase } }));

    setPhase('Completed');
    await page.locator('#pages .count').waitFor({ state: 'detached' });
    assert.equal(`(1) ${await page.title()}`, title);
    setPhase('Failed');
    await see(page.locator('#pages .count'), '1');
    assert.equal(await page.title(), title);
    assert.deepEqual([...statuses], [304]);

    kubectl('label', 'dlg', 'report', 'month=september');
    await see(page, 'month=september');
  },

  async lackRights(withoutApprove, withoutConfigMaps) {
    let page = await open(withoutApprove);
    await page.visit('inbox/mine');
    await see(page.locator('.sheet'), 'unusual adjustment');
    await see(page, 'kubectl create rolebinding');
    assert.equal(await page.locator('form').count(), 0);

    page = await open(withoutConfigMaps);
    await page.visit('inbox/mine');
    await see(page, /ledger.csv.*may not get configmaps/);
    await page.visit('inbox/draft');
    await see(page, "draft.txt can't be read");
    await page.getByRole('textbox').fill('Yes');
    await page.locator('form').evaluate((form) => { form.noValidate = true; });
    await press(page, 'Send');
    await see(page, 'Nothing was sent: the question is incomplete');
    await page.getByRole('checkbox').check();
    await press(page, 'Send');
    await see(page, 'dora replied “Yes”');
  },

  async resolve(address) {
    const page = await open(address);
    for (const action of ['adopt', 'resend', 'done', 'abandon']) {
      await page.visit(`inbox/${action}`);
      await choose(page, action);
      const task = action === 'adopt' ? ['t-7'] : [];
      if (task.length) await page.getByLabel('Task id').fill('t-7');
      await page.getByLabel('Note').fill('I have asked');
      kubectl('label', 'delegation', action, 'changed=true');
      await press(page, 'Decide');
      await see(page, 'Nothing was sent: the Delegation has changed');
      assert.equal(getSpec(action).resolution, undefined);

      const want = JSON.parse(kubectl('delegation', 'resolve', action, `--${action}`, ...task,
        '--note', 'I have asked', '--dry-run=server', '-o', 'json'));
      await choose(page, action);
      await press(page, 'Decide');
      assert.deepEqual(getSpec(action).resolution, { ...want.spec.resolution, author: 'anna' });
    }
  },

  async fillForms(address) {
    const page = await open(address);
    const send = async (name) => {
      assert.deepEqual(await findViolations(page), []);
      await press(page, 'Send');
      return getSpec(name).message;
    };
    const findPayload = (message) => message.metadata[message.extensions[0]];

    await page.getByRole('row', { name: 'name "web-0"' }).waitFor();
    assert.doesNotMatch(await page.innerText('main'), /\.json/);
    await page.getByLabel('Reason').fill('Not today');
    await choose(page, 'Reject');
    assert.deepEqual(findPayload(await send('mine-reply-1')).approvals, [{ id: 'call-7', approved: false, rejection_reason: 'Not today' }]);

    await choose(page, 'west');
    await page.getByRole('textbox', { name: 'How many?' }).fill('0');
    assert.deepEqual(findPayload(await send('mine-reply-2')).answers, [{ answer: ['west'] }, { answer: ['0'] }]);

    await page.getByLabel('Secret').fill('login');
    await page.getByLabel('Key').fill('token');
    assert.deepEqual((await send('mine-reply-3')).parts[0].valueFrom.secretKeyRef, { name: 'login', key: 'token' });
    await see(page, 'one question was rejected, and a later one wasn');
    await page.visit('conversation/mine');
    const speakers = await page.locator('.speaker b').allInnerTexts();
    assert.deepEqual(speakers, ['finance', 'anna', 'finance', 'anna', 'finance', 'anna', 'finance']);
  },

  async withstandAgent(address) {
    const page = await open(address);
    const inspect = async () => {
      await page.locator('details').evaluateAll((all) => all.forEach((details) => { details.open = true; }));
      assert.equal(await page.locator('main :is(script, style, link, base, meta, iframe, [style], [onerror], [onclick])').count(), 0);
      assert.equal(await page.locator('.sheet :is(form, input, button, svg, h1, h2, [id], img:not([src$="wide.png"]))').count(), 0);

      const localLink = '[href^="./"], [href^="?"], [href^="#"]';
      const isolatedLink = ':is([href^="https://evil.example/"], [href^="http://127.0.0.1:"])[rel~=noreferrer][rel~=noopener]';
      assert.equal(await page.locator(`a:not(${localLink}, ${isolatedLink})`).count(), 0);

      assert.doesNotMatch(await page.content(), /[\u202a-\u202e\u2066-\u2069]/);
      assert.equal(await scrollsSideways(page), false);
      // A trial click fails if another element covers its target.
      for (const control of await page.locator('header nav a, button:visible, .choices input').all()) await control.click({ trial: true });
    };

    await inspect();
    assert.equal(await page.locator('.sheet h3').count(), 0, 'a question is literal');
    await page.locator('.sheet img').scrollIntoViewIfNeeded();
    await page.locator('.sheet img').evaluate((image) => image.decode());

    const names = [];
    for (const link of await page.locator('a[href*="/file/"]').evaluateAll((all) => all.map((a) => a.href))) {
      const headers = (await page.request.get(link)).headers();
      assert.equal(headers['content-type'], link.endsWith('wide.png') ? 'image/png' : 'application/octet-stream');
      assert.match(headers['content-security-policy'], /sandbox/);
      names.push(headers['content-disposition'].replace('attachment; filename=', ''));
    }
    assert.deepEqual(names, ['report.md', 'page.html', 'logo.svg', 'fake.png', 'wide.png', 'table.csv']);

    await page.locator('textarea').fill('No');
    await press(page, 'Send');
    await see(page.locator('#receipt'), /^Completed$/);
    assert.equal(await page.locator('.sheet h3').count(), 10000);
    assert.match(await page.locator('.markdown').first().textContent(), /your bank \(https:\/\/evil.example\//);
    for (const path of ['inbox/mine', 'conversation/mine', 'work']) await page.visit(path).then(inspect);
  },

  async takeScreenshots(address) {
    const page = await open(address);
    for (const [name, path, height] of [['inbox', 'inbox/reconcile-final', 800], ['conversation', 'conversation/reconcile', 900]]) {
      await page.setViewportSize({ width: 1280, height });
      await page.visit(path);
      await see(page, 'Live');
      await page.screenshot({ path: `../../../docs/images/${name}.png` });
    }
  },

  async readOnDesktopAndPhone(address) {
    const page = await open(address, { timezoneId: 'America/New_York' });
    const photograph = async (name) => {
      for (const [device, width] of [['desktop', 1280], ['phone', 390]]) {
        await page.setViewportSize({ width, height: 800 });
        await page.screenshot({ path: `../../../.local/screenshots/${name}-${device}.png` });
        assert.equal(await scrollsSideways(page), false, `${name} on the ${device}`);
      }
    };

    await page.visit('inbox/volumes');
    await photograph('question');
    const table = page.getByRole('group', { name: 'Table' });
    assert.match(await table.evaluate((t) => getComputedStyle(t).fontFamily), /monospace/);
    assert.ok(await table.evaluate((t) => t.scrollWidth > t.clientWidth), 'a wide table scrolls on a phone');
    assert.equal(await page.locator('fieldset :is(textarea, input)').first().getAttribute('name'), 'text');
    assert.deepEqual(await page.locator('.choices label').allInnerTexts(),
      ['Send my text', 'Send the word “approve”', 'Send the word “reject”']);
    assert.deepEqual(await findViolations(page), []);

    await page.visit('schedules');
    await see(page, '0 2 * * * Europe/Berlin');
    await see(page.locator('dd time'), /:00 GMT-[45]/);
    await see(page.locator('.runs time'), /GMT-[45]/);
    await photograph('schedules');
    for (const width of [1280, 390]) {
      await page.setViewportSize({ width, height: 800 });
      const { height } = await page.getByRole('link', { name: 'cleanup-29846520' }).boundingBox();
      assert.ok(height < 60, `a long summary squeezes a run's name to a height of ${height}px at ${width}px`);
    }
  },

  async checkAccessibility(address) {
    const page = await open(address);
    const paths = ['inbox', 'inbox/reconcile-final', 'inbox/trial-balance', 'inbox/reconcile', 'inbox/revalue', 'inbox/missing', 'work',
      'conversation/reconcile', 'conversation/reconcile-final', 'conversation/export', 'schedules', 'agents', '?namespace='];
    for (const path of paths) {
      assert.equal((await page.visit(path)).status(), path === 'inbox/missing' ? 404 : 200, path);
      await page.locator('.action').evaluateAll((all) => all.forEach((details) => { details.open = true; }));
      for (const colorScheme of ['light', 'dark']) {
        for (const width of [1280, 390, 320]) {
          await page.emulateMedia({ colorScheme });
          await page.setViewportSize({ width, height: 800 });
          const found = await findViolations(page);
          if (await scrollsSideways(page)) found.push('scrolls sideways');
          incidents.push(...found.map((text) => `${path}, ${colorScheme}, ${width}px: ${text}`));
        }
      }
    }
  },

  async useKeyboardWithoutJavaScript(address) {
    const page = await open(address, { javaScriptEnabled: false });
    const type = async (role, name, keys) => {
      await tabTo(page, page.getByRole(role, { name }));
      await page.keyboard.type(keys);
    };
    const enter = (role, name) => Promise.all([page.waitForEvent('load'), type(role, name, '\n')]);

    await enter('link', 'The posting');
    await type('radio', 'Send my text', ' ');
    await page.keyboard.press('ArrowLeft');
    await enter('button', 'Send reply');
    await see(page.locator('#receipt'), 'anna replied “reject”');

    await enter('link', 'may have the message');
    await type('radio', 'adopt', ' ');
    await page.keyboard.press('ArrowUp');
    await enter('button', 'Decide');
    await see(page, 'anna has chosen Abandon');

    await enter('link', 'Agents');
    await see(page, /Not ready|Unreachable/);

    await enter('link', 'Schedules');
    await enter('link', 'remind');
    await tabTo(page, page.getByText('Cancel this job'));
    await page.keyboard.press('Enter');
    await enter('button', 'Cancel the job');
    assert.equal(getSpec('remind').cancel, true);
    await enter('link', /^Jobs$/);
    await type('searchbox', 'Label', 'batch=september');
    await enter('button', 'Search');
    assert.equal(await page.locator('td a:not(.filter)').count(), 2, 'two jobs, without the reply');
    await enter('link', /^Jobs$/);
    await type('searchbox', 'Title', 'september');
    await enter('button', 'Search');
    assert.equal(await page.locator('td a:not(.filter)').count(), 2);

    await enter('link', /^Reconcile September 2026$/);
    await type('textbox', 'What should change?', 'Leave out bank fees');
    await enter('button', 'Ask for a revision');
    await see(page, 'anna asked for a revision');
    assert.deepEqual(getSpec('reconcile-refine-1').refines, [{ name: 'reconcile' }]);
  },

  async listMany(address) {
    const page = await open(address);
    await measure('Work', () => page.visit('work'));
    await see(page, /All\s5000/);
    await see(page, 'Live');
    delegate('new');
    await measure('a change', () => page.locator('#row-new').waitFor());
    assert.equal(await page.locator('td a:not(.filter)').count(), 100);
    await page.visit('work?page=50');
    await Promise.all([page.waitForEvent('load'), page.getByText('Next page').click()]);
    assert.equal(await page.locator('td a:not(.filter)').count(), 1);
    await measure('a conversation', () => page.visit('conversation/run-7'));
  },
};
