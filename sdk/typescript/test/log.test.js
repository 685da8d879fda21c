import assert from "node:assert/strict";
import { test } from "node:test";
import { Log } from "../dist/esm/core/log.js";
import { turn } from "./support.js";

test("the log counts what it omits, and hides the properties of an error", async (context) => {
  let now = 0;
  context.mock.method(performance, "now", () => now);
  const lines = [];
  const log = new Log((line) => lines.push(line));
  const error = Object.assign(new RangeError("a\nb"), { token: "s3cret" });
  for (now of [...Array(25).fill(0), 60_000]) log.write("failed", error);
  await turn();
  assert.equal(lines.length, 11);
  assert.match(lines[10], /^failed: RangeError: a\\u\{a\}b at .*15 similar lines were omitted/);
  assert.doesNotMatch(lines.join(), /s3cret/);
});

test("false silences the log", async (context) => {
  const warn = context.mock.method(console, "warn", () => {});
  new Log(false).write("hidden");
  new Log().write("shown");
  await turn();
  assert.deepEqual(
    warn.mock.calls.map((it) => it.arguments),
    [["tanda: shown"]],
  );
});
