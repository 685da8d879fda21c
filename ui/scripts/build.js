// Bundles the UI into the server's assets. With --check, fails if the committed assets differ.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bundle } from "./bundle.js";

const root = join(import.meta.dirname, "..");
const assets = join(root, "../crates/management/assets");
/** @param {string[]} path */
const read = (...path) => readFileSync(join(root, ...path), "utf8");

const files = await bundle();
for (const name of readdirSync(join(root, "static"))) {
  files.set(name, read("static", name));
}
const notices = Object.entries(JSON.parse(read("package.json")).dependencies).map(
  ([name, version]) => `${name} ${version}\n\n${read("node_modules", name, "LICENSE").trim()}\n`,
);
files.set("licenses.txt", notices.join("\n\n"));

mkdirSync(assets, { recursive: true });
for (const [name, text] of files) {
  if (!process.argv.includes("--check")) {
    writeFileSync(join(assets, name), text);
  } else if (readFileSync(join(assets, name), "utf8") !== text) {
    console.error(`crates/management/assets/${name} is out of date: run \`npm run build\` in ui`);
    process.exitCode = 1;
  }
}
