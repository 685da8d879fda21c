import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

// In an installation from git, the compiler is in the root's node_modules.
const PROGRAM = fileURLToPath(new URL("bin/tsc", import.meta.resolve("typescript/package.json")));

/** Runs the TypeScript compiler, and throws if it fails. */
export function tsc(...args) {
  execFileSync(process.execPath, [PROGRAM, ...args], { stdio: "inherit" });
}
