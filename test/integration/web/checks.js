// The browser's side of the Go tests: node checks.js CHECK ADDRESS...
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { browser, incidents } from './browser.js';

const checks = {};
for (const file of readdirSync('checks')) Object.assign(checks, (await import(`./checks/${file}`)).default);

try {
  await checks[process.argv[2]](...process.argv.slice(3));
  assert.deepEqual(incidents, []);
} catch (error) {
  for (const page of browser.contexts().flatMap((context) => context.pages())) {
    console.log(`${page.url()} shows:\n${(await page.innerText('body')).slice(0, 2000)}`);
  }
  console.log(incidents);
  throw error;
} finally {
  await browser.close();
}
