// Results, progress and reports with the fake. The conformance suite runs them with a broker.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob, JobCancelledError, JobFailedError, NoResultError } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import * as v from "valibot";
import { z } from "zod";

const job = defineJob("job");
const WAIT = { timeoutMs: 600_000 };
const LARGE = 2n ** 63n + 1n;

/** Runs a job that returns `value`, and reads its result by the definition `reader`. */
async function roundTrip(writer, value, reader = writer) {
  const jobs = new TestJobs();
  const { handle } = await jobs.send(writer, {}, { track: true });
  await jobs.drain([writer.handle(() => value)]);
  assert.equal((await jobs.status(handle)).state, "completed");
  return jobs.result(handle, { ...WAIT, job: reader ?? undefined });
}

test("a result is any JSON value, and nothing is null", async () => {
  for (const value of [0, false, "é", [1.5, null], { a: { b: 1e21 } }, "x".repeat(65_534)]) {
    assert.deepEqual(await roundTrip(job, value), value);
  }
  assert.equal(await roundTrip(job, undefined), null);
});

test("a schema restores a result, and an integer keeps its digits", async () => {
  const id = job.returns(z.bigint());
  assert.equal(await roundTrip(id, LARGE), LARGE);
  assert.equal(await roundTrip(id, 7n), 7n);
  assert.equal(await roundTrip(id, LARGE, null), LARGE);
  for (const reader of [job, job.returns(z.coerce.number())]) {
    await assert.rejects(roundTrip(id, LARGE, reader), /result has an integer that a number/);
  }
  const value = { at: new Date(5), ids: [LARGE] };
  const schema = z.object({ at: z.coerce.date(), ids: z.array(z.bigint()) });
  assert.deepEqual(await roundTrip(job.returns(schema), value), value);
  assert.deepEqual(await roundTrip(job.returns(schema.refine(async () => true)), value), value);
});

test("a reader ignores a field that its schema lacks, and refuses another type", async () => {
  const older = job.returns(z.object({ a: z.number() }));
  assert.deepEqual(await roundTrip(job, { a: 1, b: 2 }, older), { a: 1 });
  await assert.rejects(roundTrip(job, { a: "1" }, older), /^TypeError.*"job".*result\.a/);
});

test("a result that cannot travel completes the job, and its error quotes no value", async () => {
  const throwing = z.string().transform((it) => assert.fail(it));
  for (const [writer, value, reason] of [
    [job, { ids: new Set(["secret"]) }, /result\.ids is a Set/],
    [job, 1n, /result is a bigint/],
    [job, `secret${"é".repeat(32_765)}`, /65538 bytes/],
    [job.returns(v.number()), "secret", /result: the schema refuses it/],
    [job.returns(z.object({})), { a: "secret" }, /the schema lacks result\.a/],
    [job.returns(throwing), "secret", /has thrown/],
  ]) {
    await assert.rejects(roundTrip(writer, value), (error) => {
      assert.match(error.message, reason);
      assert.doesNotMatch(error.message, /secret/);
      return error instanceof NoResultError;
    });
  }
});

test("the return value of an untracked job is not encoded", async (t) => {
  const jobs = new TestJobs();
  const toJSON = t.mock.fn();
  await jobs.send(job, {});
  await jobs.drain([job.handle(() => ({ toJSON }))]);
  assert.deepEqual([jobs.sent[0].state, toJSON.mock.callCount()], ["completed", 0]);
});

test("a result passes a middleware that returns nothing", async () => {
  const run = async (_, next) => void (await next());
  const jobs = new TestJobs({ middleware: [{ run }, { run }] });
  const { handle } = await jobs.send(job, {}, { track: true });
  await jobs.drain([job.handle(() => 7)]);
  assert.equal(await jobs.result(handle, WAIT), 7);
});

test("a failed, a cancelled and an unknown job have their own errors", async () => {
  const jobs = new TestJobs();
  const send = async () => (await jobs.send(job, {}, { track: true })).handle;
  const [failed, cancelled] = [await send(), await send()];
  await jobs.cancel(cancelled);
  await assert.rejects(jobs.drain([job.handle(() => Promise.reject(new Error("no text")))]));
  await assert.rejects(jobs.result(failed, WAIT), new JobFailedError("no text"));
  await assert.rejects(jobs.result(cancelled, WAIT), JobCancelledError);
  await assert.rejects(jobs.result(job.handleOf({ idempotencyKey: 1 }), WAIT), NoResultError);
});

test("a watch gives a slow reader the latest progress, and ends with a cancellation", async () => {
  const jobs = new TestJobs();
  const { handle, id } = await jobs.send(job, {}, { track: true });
  const reports = jobs.watch(handle);
  const next = async () => (await reports.next()).value;
  assert.deepEqual(await next(), { id, state: "waiting" });
  const started = Promise.withResolvers();
  const handler = job.handle(async (_, run) => {
    for (const page of [1, 2, 3]) run.progress({ page });
    setImmediate(started.resolve, run);
    await new Promise((_, reject) => run.signal.addEventListener("abort", reject));
  });
  const drained = jobs.drain([handler]);
  const run = await started.promise;
  assert.deepEqual(await next(), { id, state: "running", progress: { page: 3 } });
  assert.throws(() => run.progress("x".repeat(1023)), /^RangeError.*1025 bytes/);
  assert.throws(() => run.progress({ at: new Date() }), /^TypeError.*progress\.at is a Date/);
  await jobs.cancel(handle, { force: true });
  await drained;
  assert.deepEqual(await Array.fromAsync(reports), [{ id, state: "cancelled" }]);
});

test("only the SDK sets the reserved headers, with the key after the middleware", async () => {
  const forged = { "tanda-track": "x", "tanda-continued": "x", "tanda-on-dead-letter": "x" };
  const send = (it, next) =>
    next({ ...it, fairnessKey: "a", headers: { ...it.headers, ...forged } });
  const jobs = new TestJobs({ middleware: [{ send }] });
  const reserved = ({ headers }) => Object.keys(forged).map((it) => headers[it]);
  const options = { idempotencyKey: "k", track: true };
  const { handle } = await jobs.send(job, {}, options);
  assert.equal(handle, job.handleOf({ idempotencyKey: "k", tenant: "a" }));
  await jobs.send(job, {});
  const messages = [await jobs.prepare(job, {}, options), ...jobs.sent.map((it) => it.message)];
  const tracked = ["3:job:1:a:k", undefined, undefined];
  assert.deepEqual(messages.map(reserved), [tracked, tracked, Array(3).fill(undefined)]);
  for (const name of Object.keys(forged)) {
    await assert.rejects(jobs.send(job, {}, { headers: { [name]: "x" } }), RegExp(name));
  }
});
