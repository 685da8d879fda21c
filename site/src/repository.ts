// Reads the repository. Paths are relative to its root, and separated by `/`.

import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

export const ROOT = join(import.meta.dirname, "../..");

export function read(path: string): string {
  return readFileSync(join(ROOT, path), "utf8");
}

/** The file or folder that a relative link of `page` leads to. */
export function resolve(page: string, link: string): string {
  return posix.join(posix.dirname(page), link).replace(/\/$/, "");
}

/** The address of a Markdown file on the site. A README is the index of its folder. */
export function address(page: string): string {
  return `/${page.replace(/README(?=\.md$)/, "index")}`;
}
