import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

const read = (path) => JSON.parse(readFileSync(new URL(path, import.meta.url), "utf8"));
const manifest = read("../package.json");

test('every subpath has types under "module": "commonjs", which ignores exports', () => {
  for (const [path, files] of Object.entries(manifest.exports).slice(1)) {
    const types = files.require.replace(/\.js$/, ".d.ts");
    assert.deepEqual(manifest.typesVersions?.["*"][path.slice(2)], [types]);
  }
});

test("the manifest in the repository's root describes the same package", () => {
  const root = read("../../../package.json");
  const own = ["//", "description", "private", "type", "scripts", "devDependencies"];
  for (const field of Object.keys({ ...manifest, ...root }).filter((it) => !own.includes(it))) {
    assert.deepEqual(root[field], manifest[field], `copy ${field} to the root's package.json`);
  }
  for (const [name, version] of Object.entries(root.devDependencies)) {
    assert.equal(version, manifest.devDependencies[name], name);
  }
});
