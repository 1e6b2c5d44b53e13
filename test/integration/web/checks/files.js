import assert from 'node:assert/strict';
import { kubectl, see, open } from '../browser.js';
import { photograph } from '../photograph.js';

export default {
  async downloadNamedFiles(address) {
    const page = await open(address);
    await page.visit('conversation/books');

    for (const name of ['請求書.pdf', '請求書-2.pdf', 'Отчёт.csv', 'Übersicht März.csv', 'b-é&amp;.pdf']) {
      const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name }).click()]);
      assert.equal(download.suggestedFilename(), name);
    }

    kubectl('label', 'dlg', 'books', 'still=live');
    await see(page, 'still=live');
    await photograph(page, 'files');
  },

  async loseConfigMap(address, configMap) {
    const page = await open(address);
    await page.visit('conversation/scan');
    const link = page.getByRole('link', { name: 'scan.pdf' });
    await link.waitFor();

    kubectl('delete', 'configmap', configMap);
    await link.click();
    await see(page, "scan.pdf can't be opened");
    await see(page, 'has been deleted');
    await photograph(page, 'file-error');

    await page.getByRole('link', { name: 'Back to the job' }).click();
    await see(page, "Doesn't open: its content has been deleted");
    assert.equal(await link.count(), 0);
  },

  async openGoneResults(address) {
    const page = await open(address);
    await page.visit('conversation/gone');
    await see(page, "old.pdf Doesn't open: it has expired");
    await see(page, "huge.pdf Doesn't open: the cluster doesn't have the complete content");
    await photograph(page, 'gone');

    for (const [name, cause] of [['old.pdf', 'it has expired'], ['huge.pdf', 'complete content'], ['other.pdf', 'a result is missing']]) {
      await page.visit(`file/gone/result/${name}`);
      await see(page, "can't be opened");
      await see(page, cause);
    }
  },

  async readUnsentInput(address) {
    const page = await open(address);
    await page.visit('conversation/mine');
    await see(page, 'ledger.csv Not sent yet');
    assert.doesNotMatch(await page.innerText('main'), /Doesn't open/);
  },

  async readLinks(address) {
    const page = await open(address);
    await page.visit('conversation/report');
    const links = await page.locator('.markdown a').evaluateAll((all) => all.map((a) => decodeURI(a.href)));
    assert.deepEqual([...new Set(links)], ['https://a.test/wiki/Café', 'https://a.test/Go_(game)', 'https://a.test/a_b?x=1&y=2']);
  },

  async readMarkdown(address) {
    const page = await open(address);
    await page.visit('conversation/report');
    assert.deepEqual(await page.locator('.markdown td').allInnerTexts(), ['first\nsecond']);
    assert.deepEqual(await page.locator('.markdown del').allInnerTexts(), ['old']);
    assert.equal(await page.locator('.markdown p').first().innerText(), 'old new\nnext line');
    await photograph(page, 'markdown');
  },
};
