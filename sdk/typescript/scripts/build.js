// Builds dist/ as ESM and CommonJS. `--no-types` skips the declarations, which take most of the time.
// `--copy-to-root` is for an installation from a git URL, which packs the repository's root.

import { cpSync, rmSync, writeFileSync } from "node:fs";
import { build } from "esbuild";
import { tsc } from "./tsc.js";

if (!process.argv.includes("--no-types")) {
  rmSync("dist", { recursive: true, force: true });
  tsc();
  cpSync("dist/esm", "dist/cjs", { recursive: true });
}
for (const format of ["esm", "cjs"]) {
  const entryPoints = ["src/**/*.ts"];
  await build({
    entryPoints,
    outdir: `dist/${format}`,
    format,
    platform: "node",
    // Browsers run the FireMQ client's modules.
    target: "es2024",
  });
}
writeFileSync("dist/cjs/package.json", '{ "type": "commonjs" }\n');
// The root's manifest has no type, which would apply to every script in the repository.
writeFileSync("dist/esm/package.json", '{ "type": "module", "sideEffects": false }\n');
if (process.argv.includes("--copy-to-root")) cpSync("dist", "../../dist", { recursive: true });
