// Continuations and `onDeadLetter` with the fake. The conformance suite runs them with a broker.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { z } from "zod";
import { isPermanent } from "../dist/esm/fila/failure.js";

const split = defineJob("split");
const part = defineJob("part", { queue: "parts" }).returns(z.bigint());
const merge = defineJob("merge");

async function application(numbers, options) {
  const jobs = new TestJobs(options);
  const entries = numbers.map((number) => part.entry({ number }));
  const handlers = [
    split.handle((_, job) => job.continueWith(entries, merge.entry({}))),
    part.handle(({ number }) => (number === "none" ? new Map() : 10n ** BigInt(number) + 1n)),
    merge.handle(async (_, job) => (await Array.fromAsync(job.batch.results(part))).join()),
  ];
  const { handle } = await jobs.send(split, {}, { tenant: "acme", track: true });
  const drain = (count) => jobs.drain(handlers.slice(0, count));
  return { jobs, handle, drain, result: () => jobs.result(handle, { timeoutMs: 600_000 }) };
}

test("the parent's result is that of the final job, which reads the parts in order", async () => {
  for (const [numbers, joined] of [
    [[20, 1], "100000000000000000001,11"],
    [[], ""],
  ]) {
    const { jobs, drain, result } = await application(numbers);
    await drain();
    assert.equal(await result(), joined);
    assert.deepEqual(new Set(jobs.sent.map((it) => it.tenant)), new Set(["acme"]));
  }
});

test("a failed part fails the report, and a missing result names its part", async () => {
  for (const [number, error] of [
    ["x", /Cannot convert x/],
    ["none", /part 1 has no result: .*Map/],
  ]) {
    const { drain, result } = await application([1, number]);
    await assert.rejects(drain(), error);
    await assert.rejects(result(), { name: "JobFailedError", reason: error });
  }
});

test("one cancellation removes the parts and the final job", async () => {
  const { jobs, handle, drain } = await application([1, 2]);
  await assert.rejects(drain(1), /"part" has no handler/);
  const { state, parts } = await jobs.inspect(handle);
  assert.deepEqual([state, parts.total, parts.pending], ["running", 2, 2]);
  assert.deepEqual([await jobs.cancel(handle), await jobs.cancel(handle)], [true, false]);
  await drain(1);
  assert.equal((await jobs.status(handle)).state, "cancelled");
});

test("the send middleware sees each job in the handler's context", async () => {
  const storage = new AsyncLocalStorage();
  const seen = [];
  const middleware = {
    run: (job, next) => storage.run(job.name, next),
    send(message, next) {
      seen.push(`${message.headers["tanda-job"]} in ${storage.getStore()}`);
      return next(message);
    },
  };
  await (await application([1], { middleware: [middleware] })).drain();
  assert.deepEqual(seen, ["split in undefined", "merge in split", "part in split"]);
});

test("an invalid continuation fails its job for good", async () => {
  const send = (it, next) => next(it.headers.moved ? { ...it, fairnessKey: "b" } : it);
  const moved = { headers: { moved: "yes" } };
  for (const [parts, final, problem] of [
    [[part.entry({}), merge.entry({})], {}, /"parts" and "jobs"/],
    [[part.entry({}, { tenant: "b" })], {}, /"part" with the tenant "b"/],
    [[part.entry({}, moved)], {}, /"part" with the tenant "b"/],
    [[], moved, /"merge" with the tenant "b"/],
    [[part.entry({}, { idempotencyKey: 0 })], {}, /idempotencyKey/],
    [[], { track: true }, /track/],
    [[], { delayMs: 5 }, /delayMs/],
    [[part.message({})], {}, /job\.entry/],
  ]) {
    const jobs = new TestJobs({ middleware: [{ send }] });
    await jobs.send(split, {});
    const handler = split.handle((_, job) => job.continueWith(parts, merge.entry({}, final)));
    await assert.rejects(jobs.drain([handler]), (it) => problem.test(it) && isPermanent(it));
    assert.equal(jobs.sent.length, 1);
  }
});

test("a part cannot continue, and a final job only 16 times", async () => {
  for (const [parts, runs, problem] of [
    [[split.entry({})], 2, /a part cannot continue/],
    [[], 17, /at most 16 times/],
  ]) {
    const jobs = new TestJobs();
    await jobs.send(split, {});
    const handler = split.handle((_, job) => job.continueWith(parts, split.entry({})));
    await assert.rejects(jobs.drain([handler]), problem);
    assert.equal(jobs.sent[runs - 1].state, "failed");
  }
});

test("onDeadLetter gets the tenant, the name, the arguments and the error", async () => {
  const alert = defineJob("alert");
  const scan = defineJob("scan", { onDeadLetter: alert });
  const jobs = new TestJobs();
  const seen = [];
  const handlers = [
    scan.handle(() => Promise.reject(new Error("no text"))),
    alert.handle((args, job) => void seen.push([args, job.tenant, job.delivery.headers.request])),
  ];
  await jobs.send(scan, { page: 1 }, { tenant: "acme", headers: { request: "r" } });
  await assert.rejects(jobs.drain(handlers), /no text/);
  await jobs.drain(handlers);
  assert.deepEqual(seen, [[{ name: "scan", args: { page: 1 }, error: "no text" }, "acme", "r"]]);
});

test("a definition checks its onDeadLetter", () => {
  const define = (options) => defineJob("scan", { onDeadLetter: defineJob("alert", options) });
  const fields = { name: z.string(), args: z.unknown(), error: z.string() };
  define({ schema: z.object(fields) });
  assert.throws(() => define({ queue: "other" }), /has the queue "other"/);
  assert.throws(() => define({ onDeadLetter: merge }), /itself/);
  assert.throws(() => define({ schema: z.object({ name: z.string() }) }), /lacks args/);
  assert.throws(() => define({ schema: z.object({ ...fields, to: z.string() }) }), /to: /);
});
