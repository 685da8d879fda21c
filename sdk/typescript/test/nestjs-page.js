// Saves the code of the recipe for NestJS, which `make lint` type-checks and nestjs.test.js runs.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

const PAGE = new URL("../../../docs/guides/recipes/nestjs.md", import.meta.url);
/** Only code inside the package can import it by its name. */
export const FOLDER = new URL("../.recipe/", import.meta.url);
export const files = Array.from(
  readFileSync(PAGE, "utf8").matchAll(/^```ts (\S+)\n(.*?)^```/gms),
  ([, name, code]) => ({ name, code }),
);

mkdirSync(FOLDER, { recursive: true });
for (const { name, code } of files) writeFileSync(new URL(name, FOLDER), code);
