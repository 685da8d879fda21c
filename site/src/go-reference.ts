// Turns the output of `go doc` into pages, because Go's toolchain writes no static HTML.

import { execFileSync } from "node:child_process";
import { join } from "node:path";
import type { DefaultTheme } from "vitepress";
import { ROOT } from "./repository";
import type { Stage } from "./stage";

/** Adds a page for each public package of the Go SDK, and returns their sidebar. */
export function addGoReference(stage: Stage): DefaultTheme.SidebarItem[] {
  const paths = go("list", "./...").trim().split("\n");
  const [root = ""] = paths;
  const publicPaths = paths.filter((it) => !/\/(internal|examples)\//.test(it));
  const items = publicPaths.map((path) => ({
    text: path.split("/").at(-1),
    link: stage.addPage(`api/go${path.slice(root.length)}/README.md`, () => page(path)),
  }));
  return [{ text: "Go packages", items }];
}

function page(path: string): string {
  const text = go("doc", "-all", path);
  const [start = "", ...sections] = text.split(/^(?:CONSTANTS|VARIABLES|FUNCTIONS|TYPES)$/m);
  const declarations = sections.flatMap((it) => it.trim().split(/^(?=(?:const|var|func|type) )/m));
  return [`# \`${path}\``, start.replace(/.*/, ""), ...declarations.map(section)].join("\n\n");
}

/** `go doc` indents the comment below a declaration with spaces, and its code with tabs. */
function section(declaration: string): string {
  const [code = "", ...comment] = declaration.split(/^ {4}/m);
  const [, kind, receiver, name] = /^(func|type) (?:\(\w* ?\*?(\w+).*?\) )?(\w+)/.exec(code) ?? [];
  const title = receiver ? `${receiver}.${name}` : name;
  const heading = title ? `${kind === "type" ? "##" : "###"} ${title}` : "";
  return `${heading}\n\n\`\`\`go\n${code.trim()}\n\`\`\`\n\n${comment.join("")}`;
}

function go(...args: string[]): string {
  return execFileSync("go", args, { cwd: join(ROOT, "sdk/go"), encoding: "utf8" });
}
