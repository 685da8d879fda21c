// The conformance suite tests the job layer against a broker. These tests cover what it cannot see.

import assert from "node:assert/strict";
import { test } from "node:test";
import { context, createContextKey, propagation, SpanStatusCode } from "@opentelemetry/api";
import * as sdk from "@opentelemetry/sdk-trace-node";
import { defineJob, Jobs } from "tanda-client";
import { tracing } from "tanda-client/opentelemetry";
import { TestJobs } from "tanda-client/testing";
import { parseHandle, scoped, toHandle } from "../dist/esm/jobs/keys.js";

const parent = defineJob("parent");
const child = defineJob("child", { queue: "other" });

test("a handle has lengths in bytes, and a malformed one is refused", () => {
  const idempotencyKey = scoped("é", "a:ü", "1:k:");
  assert.equal(idempotencyKey, "2:é:4:a:ü:1:k:");
  const reference = parseHandle(toHandle("q:ö", idempotencyKey));
  assert.deepEqual(reference, { queue: "q:ö", tenant: "a:ü", idempotencyKey });
  assert.deepEqual(parseHandle("1:q:1:a:k"), { queue: "q", tenant: "", idempotencyKey: "1:a:k" });
  for (const handle of ["", "1:q:", "9:q:1:a:0::k", "1:é:1:a:0::k", undefined]) {
    assert.throws(() => parseHandle(handle), /is malformed/);
  }
});

test("a sender learns of invalid arguments, also from an asynchronous validator", async () => {
  const validate = async (value) =>
    value.at instanceof Date
      ? { value }
      : { issues: [{ message: "no date", path: [{ key: "at" }] }] };
  const dated = defineJob("dated", { schema: { "~standard": { validate } } });
  const jobs = new TestJobs();
  await assert.rejects(jobs.send(dated, { at: new Date() }), /"dated" are invalid: at: no date/);
  await assert.rejects(jobs.send(parent, [1]), /not an object/);
  const unique = defineJob("unique", { unique: ({ id }) => id });
  await assert.rejects(jobs.send(unique, {}), /unique has the type undefined/);
  assert.deepEqual(jobs.sent, []);
});

test("drain runs children, keeps postponed jobs, and throws a handler's error", async () => {
  const jobs = new TestJobs();
  const { handle } = await jobs.send(
    parent,
    { at: Temporal.Instant.fromEpochMilliseconds(0) },
    { tenant: 7, track: true },
  );
  assert.deepEqual(jobs.sent[0].args, { at: "1970-01-01T00:00:00Z" });
  const sending = parent.handle(() => jobs.send(child, {}));
  await assert.rejects(jobs.drain([sending]), /"child" has no handler/);
  assert.equal((await jobs.status(handle)).state, "completed");
  await jobs.drain([child.handle((_, job) => job.delivery.postpone(1))]);
  assert.equal((await jobs.list(child, "waiting"))[0].tenant, "7");
  jobs.start([child.handle(() => assert.fail("wrong"))]);
  await assert.rejects(jobs.drain(), assert.AssertionError);
  assert.equal((await jobs.list(child, "failed"))[0].error, "wrong");
  await jobs.close();
});

test("drain ends if jobs keep sending jobs, but runs any number that were waiting", async () => {
  const jobs = new TestJobs();
  for (let count = 0; count < 10_001; count++) await jobs.send(child, {});
  await jobs.send(parent, {});
  let runs = 0;
  const polling = parent.handle(() => ++runs < 11_000 && jobs.send(parent, {}));
  await assert.rejects(jobs.drain([child.handle(() => {}), polling]), /10,000.*"parent"/);
  assert.equal(runs, 10_001);
});

test("after a cancellation with forgetKey, the job can be sent again", async () => {
  const jobs = new TestJobs();
  const send = () => jobs.send(parent, {}, { idempotencyKey: "k", track: true });
  const { handle } = await send();
  assert.equal(await jobs.cancel(handle), true);
  assert.equal((await send()).duplicate, true);
  assert.equal(await jobs.cancel(handle, { forgetKey: true }), false);
  assert.equal((await send()).duplicate, false);
  assert.equal(await jobs.cancel(handle, { forgetKey: true }), true);
  assert.equal((await send()).duplicate, false);
});

test("spans have the job's name and its exception, and baggage is an option", async () => {
  const exporter = new sdk.InMemorySpanExporter();
  new sdk.NodeTracerProvider({
    spanProcessors: [new sdk.SimpleSpanProcessor(exporter)],
  }).register();
  const entries = propagation.createBaggage({ user: { value: "a=b, é" } });
  for (const baggage of [false, true]) {
    exporter.reset();
    const jobs = new TestJobs({ middleware: [tracing({ baggage })] });
    const sender = propagation.setBaggage(context.active(), entries);
    await context.with(sender, () => jobs.send(parent, {}));
    const failing = parent.handle(() => {
      throw new Error(`${propagation.getActiveBaggage()?.getEntry("user")?.value}`);
    });
    const message = baggage ? "a=b, é" : "undefined";
    await assert.rejects(jobs.drain([failing]), { message });
    const [send, run] = exporter.getFinishedSpans();
    assert.deepEqual([send.name, run.name], ["send parent", "process parent"]);
    assert.equal(run.parentSpanContext.spanId, send.spanContext().spanId);
    assert.equal(run.status.code, SpanStatusCode.ERROR);
    assert.equal(run.events[0].attributes["exception.message"], message);
  }
});

test("tracing keeps the context and the baggage of an outer middleware", async () => {
  new sdk.NodeTracerProvider().register();
  const key = createContextKey("outer");
  const withBaggage = (name) =>
    propagation.setBaggage(context.active(), propagation.createBaggage({ [name]: { value: "" } }));
  const outer = { run: (_, next) => context.with(withBaggage("outer").setValue(key, 7), next) };
  const jobs = new TestJobs({ middleware: [outer, tracing({ baggage: true })] });
  await context.with(withBaggage("sender"), () => jobs.send(parent, {}));
  await jobs.send(parent, {}, { headers: { traceparent: "invalid" } });
  const seen = [];
  const names = () =>
    Object.keys(Object.fromEntries(propagation.getActiveBaggage().getAllEntries()));
  await jobs.drain([parent.handle(() => seen.push([context.active().getValue(key), ...names()]))]);
  assert.deepEqual(seen, [
    [7, "outer", "sender"],
    [7, "outer"],
  ]);
});

test("the error for an invalid URL or key omits the secret", () => {
  for (const options of [
    { url: "amqp://a:hunter2@host" },
    { url: "http://a:hunter2/1@host" },
    { url: "http://a:hunter2%@host" },
    { url: "http://:hunter2%0D%0A@host" },
  ]) {
    assert.throws(
      () => new Jobs(options),
      (error) => error instanceof TypeError && !error.message.includes("hunter2"),
    );
  }
});
