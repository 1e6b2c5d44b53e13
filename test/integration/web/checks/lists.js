import assert from 'node:assert/strict';
import { kubectl, see, press, open } from '../browser.js';
import { photograph } from '../photograph.js';

export default {
  async moveFocusedRow(address) {
    const page = await open(address);
    await page.visit('work');
    await see(page, 'Live');

    // The last row takes its whole group with it.
    for (const name of ['first', 'last']) {
      const rows = page.locator(`[id="row-${name}"]`);
      await rows.getByRole('link').first().focus(); // as a middle-click does
      kubectl('patch', 'dlg', name, '--subresource=status', '--type=merge', '-p', '{"status":{"phase":"Completed"}}');
      await see(rows, 'Completed');
      assert.equal(await rows.count(), 1);
      assert.equal(await rows.locator(':focus').count(), 1);
    }
  },

  async mistypeNamespace(address) {
    const page = await open(address);
    await page.visit('work');
    await see(page, 'No jobs found');

    await page.goto(`${page.url()}x`);
    await see(page, `The namespace ${process.env.NAMESPACE}x doesn't exist`);
    await photograph(page, 'namespace');
  },

  async mistypeLabel(address) {
    const page = await open(address);
    await page.visit('work');
    await page.getByRole('searchbox', { name: 'Label' }).fill('a=b=c');
    await press(page, 'Search');
    await see(page.getByRole('alert'), 'The label filter is invalid');
    assert.equal(await page.locator('body').getAttribute('data-events'), null, 'a refresh would fail, and show as Offline');
    assert.doesNotMatch(await page.innerText('body'), /Offline|No jobs found/);
    await photograph(page, 'label');
  },

  async sendOversizedForm(address) {
    const page = await open(address);
    await page.visit('inbox/mine');
    await page.locator('form').evaluate((form) => form.append(
      Object.assign(document.createElement('input'), { type: 'hidden', name: 'padding', value: 'x'.repeat(1 << 20) })));
    await page.getByRole('textbox').fill('The closing rate');
    await press(page, 'Send');
    await see(page, 'Nothing was sent, because the form is too large');
  },

  async navigateOnPhone(address) {
    const page = await open(address, { viewport: { width: 390, height: 800 } });
    for (const path of ['inbox', 'inbox/lost', 'work']) {
      await page.visit(path);
      await page.keyboard.press('Tab');
      assert.equal(await page.locator(':focus').innerText(), 'Skip to content');
      await page.keyboard.press('Enter');
      await page.keyboard.press('Tab');
      assert.equal(await page.locator('main :focus').count(), 1, path);
    }

    await page.getByRole('link', { name: 'archive' }).click();
    await see(page, 'Jobs of archive');
    assert.equal(await page.locator('[id^=row-]').count(), 1);
    await photograph(page, 'agent-filter');
    await page.getByRole('link', { name: 'every agent' }).click();
    await page.locator('#row-lost').waitFor();
  },

  async outliveLogin(address) {
    const page = await open(address);
    const logIn = (lifetime) => fetch(new URL(`/login?lifetime=${lifetime}`, address));
    await page.visit('inbox/mine');
    await see(page, 'Live');
    await page.getByRole('textbox').fill('The closing rate');

    await logIn('-1h');
    kubectl('label', 'dlg', 'mine', 'refresh=true');
    await see(page, 'Your login has expired');
    const diagnosis = page.waitForResponse((r) => r.request().resourceType() === 'fetch' && r.url().includes('/events/'));
    await page.evaluate(() => document.dispatchEvent(new Event('visibilitychange'))); // opens a new stream
    await diagnosis;
    await see(page, 'Your login has expired');

    await press(page, 'Send');
    await see(page, /Nothing was sent.*You wrote: The closing rate/);
    await photograph(page, 'login');

    await logIn('1h');
    await page.reload();
    await see(page, 'ben replied');
  },
};
