// Installs the package outside the checkout, from a tarball and from a git URL of the last commit,
// and uses it through ESM, CommonJS and its types.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";

assert.ok(process.env.TANDA_ADDR && process.env.TANDA_URL, "set TANDA_ADDR and TANDA_URL");

const run = (cwd, command, ...args) =>
  execFileSync(command, args, { cwd, stdio: ["ignore", "inherit", "inherit"] });
const [, example] = /```typescript\n(.*?)```/s.exec(readFileSync("README.md", "utf8"));
const tsc = resolve("node_modules/.bin/tsc");

const USAGE = `
import { connect, defineJob, type Sent } from "tanda-client";
import { connect as connectFire } from "tanda-client/firemq";
import { TestDelivery, TestJobs } from "tanda-client/testing";
// @ts-expect-error The argument has the wrong type.
export const sent = new TestJobs().send(defineJob<{ to: string }>("mail"), { to: 1 });
export const settlement = new TestDelivery({ json: 1, fairnessKey: 7 }).run((job) => job.ack());
export async function use(): Promise<Sent> {
  for await (const delivery of await (await connectFire()).subscribe("q")) delivery.ack();
  // @ts-expect-error The payload is missing.
  return (await connect()).producer.send({ queue: "q" });
}`;

const EMPTY = `
require("tanda-client/firemq");
require("tanda-client").connect(process.env.TANDA_ADDR).then(async ({ admin }) => {
  const { depth, inFlight } = await admin.queueStats("emails");
  process.exit(depth + inFlight);
});`;

async function check(folder, source) {
  mkdirSync(folder);
  const files = {
    "package.json": "{}",
    "worker.mts": example,
    "empty.cjs": EMPTY,
    "usage.mts": USAGE,
    "usage.cts": USAGE,
    "usage.ts": USAGE,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const flags = ["--allow-git=root", "--no-audit", "--no-fund", "--prefer-offline"];
  run(folder, "npm", "install", ...flags, source);
  const strict = ["--noEmit", "--strict", "--target", "esnext", "--skipDefaultLibCheck"];
  run(folder, tsc, ...strict, "--module", "nodenext", "usage.mts", "usage.cts");
  run(folder, tsc, ...strict, "--module", "commonjs", "usage.ts");

  const isInstalled = (path) => existsSync(join(folder, "node_modules", path));
  assert.ok(isInstalled("tanda-client/LICENSE-MIT") && isInstalled("tanda-client/LICENSE-APACHE"));
  assert.ok(!isInstalled("@opentelemetry/api"));

  const worker = spawn("node", ["worker.mts"], {
    cwd: folder,
    stdio: ["ignore", "pipe", "inherit"],
    timeout: 20_000,
  });
  const exited = once(worker, "exit");
  const [output] = await Promise.race([once(worker.stdout, "data"), exited]);
  assert.match(`${output}`, /ada@example.com/);
  worker.kill("SIGTERM");
  assert.deepEqual(await exited, [0, null]);
  run(folder, "node", "empty.cjs");
  console.log(`the README's example ran from ${source}`);
}

const temporary = mkdtempSync(join(tmpdir(), "tanda-client-"));
try {
  run(".", "npm", "pack", "--silent", "--pack-destination", temporary);
  await check(join(temporary, "tarball"), join(temporary, readdirSync(temporary)[0]));
  await check(join(temporary, "git"), `git+${pathToFileURL(resolve("../.."))}`);
} finally {
  rmSync(temporary, { recursive: true });
}
