// The browser, and the steps that the checks share.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import axe from 'axe-core';
import { chromium } from 'playwright-core';

export const browser = await chromium.launch({ executablePath: process.env.CHROMIUM });
// Any of these fails any check: a dialog, a script error, a CSP violation, a request to another origin.
export const incidents = [];

export const kubectl = (...args) => execFileSync('kubectl', args, { encoding: 'utf8', stdio: 'pipe' });
export const getSpec = (name) => JSON.parse(kubectl('get', 'delegation', name, '-o', 'json')).spec;
export const delegate = (name) => kubectl('delegation', 'create', name, '--agent=finance', '--text=Reconcile September 2026',
  '--from-configmap=september/ledger.csv', '--from-configmap=september/bank.csv');
export const see = (scope, text) => scope.getByText(text).filter({ visible: true }).first().waitFor();
export const press = (page, name) => Promise.all([page.waitForEvent('load'), page.getByRole('button', { name }).click()]);
export const choose = (page, name) => page.getByRole('radio', { name }).check();
export const scrollsSideways = (page) => page.evaluate(() => document.documentElement.scrollWidth > innerWidth);

export async function measure(what, action) {
  const start = Date.now();
  await action();
  console.log(`${what}: ${Date.now() - start} ms`);
}

// open returns a page with visit('inbox/NAME'), which adds the root and the namespace.
export async function open(address, options) {
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, locale: 'en-GB', ...options });
  page.setDefaultTimeout(60_000);
  page.on('dialog', (dialog) => incidents.push('dialog') && dialog.dismiss());
  page.on('pageerror', (error) => incidents.push(error.stack));
  page.on('console', (line) => /Content.Security.Policy/i.test(line.text()) && incidents.push(line.text()));
  page.on('request', (r) => new URL(r.url()).origin !== new URL(address).origin && incidents.push(r.url()));
  await measure('first page', () => page.goto(address));
  const root = page.url().split('inbox/')[0];
  page.visit = (path) => page.goto(root + path.replace(/^\w+/, `$&/${process.env.NAMESPACE}`));
  return page;
}

export async function findViolations(page) {
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => axe.run());
  return violations.map((v) => `${v.id}: ${v.nodes[0].html}`);
}

export async function tabTo(page, target) {
  for (let i = 0; i < 50; i++) {
    await page.keyboard.press('Tab');
    if (await target.and(page.locator(':focus')).count()) return;
  }
  assert.fail(`Tab doesn't reach ${target}`);
}
