import assert from 'node:assert/strict';
import { findViolations, scrollsSideways } from './browser.js';

// photograph checks a page at desktop and phone width, and writes its screenshots to .local/screenshots.
export async function photograph(page, name) {
  for (const [device, width] of [['desktop', 1280], ['phone', 390]]) {
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: `../../../.local/screenshots/${name}-${device}.png` });
    assert.equal(await scrollsSideways(page), false, `${name} on the ${device}`);
  }
  assert.deepEqual(await findViolations(page), []);
}
