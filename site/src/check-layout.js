// Checks in a browser that the built manual cuts off no code, on a laptop and on a phone.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { launch } from "../../ui/tests/browser.js";

const ORIGIN = "http://site.test";
const WIDTHS = [1280, 360];
const MANUAL = /^(index|docs\/(guides|operations|reference)\/.*)\.html$/;
/** Its tables have commands to copy. The wide tables of other pages may scroll. */
const TUTORIAL = "docs/guides/getting-started.md".replace(".md", ".html");

const site = process.argv[2] ?? ".";
const files = readdirSync(site, { recursive: true, encoding: "utf8" });
const paths = files.filter((it) => MANUAL.test(it));
if (!paths.includes(TUTORIAL)) throw new Error(`${site} has no ${TUTORIAL}; run make docs first`);

const browser = await launch();
// The pages are rendered already, and load faster without their scripts.
const page = await browser.newPage({ javaScriptEnabled: false });
await page.route("**", (route) => {
  const path = join(site, new URL(route.request().url()).pathname);
  return existsSync(path) ? route.fulfill({ path }) : route.abort();
});
for (const path of paths) {
  await page.goto(`${ORIGIN}/${path}`);
  for (const width of WIDTHS) {
    await page.setViewportSize({ width, height: 800 });
    const selector = path === TUTORIAL ? "html, pre, table" : "html, pre";
    for (const text of await page.evaluate(findCutOff, selector)) {
      console.error(`${join(site, path)}: at ${width} pixels, this is cut off: ${text}`);
      process.exitCode = 1;
    }
  }
}
await browser.close();
console.log(`checked the layout of ${paths.length} pages`);

/**
 * Runs in the page, and returns the start of each element that is too narrow for its content.
 * @param {string} selector
 */
function findCutOff(selector) {
  for (const tab of document.querySelectorAll(".vp-code-group .blocks > *")) {
    tab.classList.add("active");
  }
  return [...document.querySelectorAll(selector)]
    .filter((it) => it.scrollWidth > it.clientWidth)
    .map((it) => `<${it.localName}> ${JSON.stringify(it.textContent?.slice(0, 60))}`);
}
