// Usage: node main.js node|platform|chromium

import { createInterface } from "node:readline";

const MODULES = { node: "./node.js", platform: "./page.js", chromium: "./chromium.js" };
const { start } = await import(MODULES[process.argv[2]]);
const driver = await start((line) => void process.stdout.write(`${line}\n`));

for await (const line of createInterface({ input: process.stdin })) void driver.run(line);
// The process then exits only if the SDK has left no socket or timer behind.
await driver.close();
