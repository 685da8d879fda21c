// Checks a built site: each internal link and anchor exists, and no page loads from another host.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const ORIGIN = "http://site.invalid";
const REFERENCE = /<(\w+)\s(?:[^>]*?\s)?(?:href|src)="([^"]*)"/g;

const SCRIPT_CODE = /(<script[^>]*>).*?<\/script>/gs;
/** Rustdoc has checked the links that we wrote. It and pdoc add links to items that they omit. */
const GENERATED = /^\/api\/(rust|python)\//;

const site = process.argv[2] ?? ".";
const files = new Set(readdirSync(site, { recursive: true }).map((it) => `/${it}`));
const pages = [...files].filter((it) => it.endsWith(".html"));
const texts = new Map(pages.map((it) => [it, readFileSync(join(site, it), "utf8")]));

let count = 0;
for (const [page, text] of texts) {
  for (const [, tag = "", link = ""] of text.replace(SCRIPT_CODE, "$1").matchAll(REFERENCE)) {
    const url = new URL(link, ORIGIN + page);
    if (url.origin === ORIGIN && GENERATED.test(page)) continue;
    const problem = check(tag, url);
    count += 1;
    if (problem) {
      console.error(`${join(site, page)}: ${link} ${problem}`);
      process.exitCode = 1;
    }
  }
}
console.log(`checked ${count} links in ${pages.length} pages`);

/**
 * @param {string} tag
 * @param {URL} url
 * @returns {string | undefined}
 */
function check(tag, url) {
  if (url.origin !== ORIGIN) {
    return tag === "a" || url.protocol === "data:" ? undefined : "loads from another host";
  }
  const path = decodeURIComponent(url.pathname).replace(/\/$/, "/index.html");
  if (!files.has(path)) return "does not exist";
  const anchor = decodeURIComponent(url.hash.slice(1));
  if (anchor && texts.get(path)?.includes(` id="${anchor}"`) === false) return "has no such anchor";
}
