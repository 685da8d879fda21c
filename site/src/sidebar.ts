// Derives the sidebars from the index pages.

import { readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { DefaultTheme } from "vitepress";
import { address, ROOT, read, resolve } from "./repository";

type Item = DefaultTheme.SidebarItem;

/** The first link of a table's row or a list's item. */
const ENTRY = /^[|-] .*?\[(.+?)\]\(([^)#]+\.md)\)/gm;

export function sidebars(): DefaultTheme.SidebarMulti {
  const users = sections("docs/README.md");
  const contributors = sections("docs/development/README.md");
  requireAllPages(links([...users, ...contributors]));
  // VitePress selects a sidebar by the start of a page's address.
  const starts = ["/docs/development/", ...links(contributors)];
  return { ...Object.fromEntries(starts.map((it) => [it, contributors])), "/": users };
}

function sections(index: string): Item[] {
  const [, ...parts] = read(index).split(/^## /m);
  return parts.map((part) => ({
    text: part.split("\n")[0],
    collapsed: false,
    items: entries(index, part),
  }));
}

function entries(index: string, part: string): Item[] {
  return [...part.matchAll(ENTRY)].map(([, title = "", link = ""]) => {
    const page = resolve(index, link);
    const item = { text: title.replaceAll("`", ""), link: address(page) };
    if (!/^docs\/.*README\.md$/.test(page)) return item;
    const items = entries(page, read(page)).filter((it) =>
      it.link?.startsWith(`/${dirname(page)}/`),
    );
    return { ...item, items, collapsed: true };
  });
}

function links(items: Item[]): string[] {
  return items.flatMap((it) => [...(it.link ? [it.link] : []), ...links(it.items ?? [])]);
}

function requireAllPages(listed: string[]): void {
  const missing = readdirSync(join(ROOT, "docs"), { recursive: true })
    .map((name) => `docs/${name}`)
    .filter((it) => /(?<!README)\.md$/.test(it) && !listed.includes(address(it)));
  if (missing.length > 0) {
    throw new Error(`no index lists ${missing.join(", ")}; add a row to the README.md above it`);
  }
}
