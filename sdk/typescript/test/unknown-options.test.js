import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, defineJob, Jobs, Management, runWorkers } from "tanda-client";
import { connect as connectFire } from "tanda-client/firemq/browser";
import { tracing } from "tanda-client/opentelemetry";
import { TestDelivery, TestJobs } from "tanda-client/testing";
import { Broker } from "./fila-broker.js";

const UNKNOWN = { bogus: 1 };

async function assertRefused(calls) {
  for (const call of calls) {
    const expected = { name: "TypeError", message: /has no option "?bogus/ };
    await assert.rejects(async () => call(), expected, `${call}`);
  }
}

test("an unknown option fails the call, and the error names the nearest known one", async (t) => {
  const broker = new Broker();
  const { producer, consumer } = await broker.connect(t);
  const send = (fields, options) => producer.send({ queue: "q", json: 1, ...fields }, options);
  const work = (options) => consumer.work("q", () => {}, options);
  for (const [call, message] of [
    [() => send({ delay: 1 }), 'a message has no option "delay"; did you mean "delayMs"?'],
    [() => send({ fairness_key: "a" }), /did you mean "fairnessKey"/],
    [() => send({}, { ttl: 1 }), 'send has no option "ttl"; did you mean "ttlMs" in the message?'],
    [() => send({}, 5000), "the options of send have the type number; pass an object"],
    [() => work({ concurency: 2 }), 'work has no option "concurency"; did you mean "concurrency"?'],
    [() => consumer.subscribe("q", { noAck: true }), /its options are prefetch, throttles, signal/],
  ]) {
    await assert.rejects(call, { name: "TypeError", message });
  }
  assert.equal(broker.enqueued.length, 0);
});

test("every client checks its options before it connects", async () => {
  const signal = AbortSignal.abort();
  await assertRefused([
    () => connect("tanda.invalid", { signal, ...UNKNOWN }),
    () => connect("tanda.invalid", { signal, tls: UNKNOWN }),
    () => connectFire("ws://tanda.invalid", { signal, reconnect: UNKNOWN }),
    () => new Management("http://tanda.invalid", UNKNOWN),
    () => new Jobs({ url: "http://tanda.invalid", ...UNKNOWN }),
  ]);
});

test("every call of named jobs checks its options", async () => {
  const jobs = new TestJobs();
  const job = defineJob("a");
  const handlers = [job.handle(() => {})];
  await assertRefused([
    () => defineJob("a", UNKNOWN),
    () => defineJob("a", { backoff: { initialMs: 1, maxMs: 1, ...UNKNOWN } }),
    () => job.message({}, UNKNOWN),
    () => job.scheduleEntry("s", {}, UNKNOWN),
    () => jobs.send(job, {}, UNKNOWN),
    () => jobs.sendMessage(job.message({}), UNKNOWN),
    () => jobs.sendBatch(job, "b", [{}], UNKNOWN),
    () => jobs.sendBatch(job, "b", [{}], { final: { job, args: {}, ...UNKNOWN } }),
    () => jobs.schedule(job, "s", {}, UNKNOWN),
    () => jobs.wait("", UNKNOWN),
    () => jobs.cancel("", UNKNOWN),
    () => jobs.list(job, "failed", UNKNOWN),
    () => jobs.start(handlers, UNKNOWN),
    () => jobs.start(handlers).stop(UNKNOWN),
    () => jobs.run(handlers, UNKNOWN),
    () => jobs.close(UNKNOWN),
    () => tracing(UNKNOWN),
  ]);
  assert.deepEqual(jobs.sent, []);
  await jobs.close();
});

test("every call of the Fila client checks its options", async (t) => {
  const client = await new Broker().connect(t);
  const { admin, consumer } = client;
  const delivery = new TestDelivery({ payload: "1" });
  const methods = ["createQueue", "updateQueue", "redrive", "createApiKey", "throttleStats"];
  await assertRefused([
    ...[...methods, "drainNode", "setRebalancing"].map((it) => () => admin[it]("a", UNKNOWN)),
    () => consumer.subscribe("q", { throttles: [{ name: "t", limits: [], ...UNKNOWN }] }),
    async () => (await consumer.work("q", () => {})).stop(UNKNOWN),
    () => runWorkers([], UNKNOWN),
    () => delivery.json(UNKNOWN),
    () => delivery.nack("", UNKNOWN),
    () => client.close(UNKNOWN),
  ]);
});

test("the management client checks the options that the broker would not see", async () => {
  const { management } = new TestJobs();
  const ofQueue = ["controls", "removals", "purge", "schedules", "jobBatches"];
  const ofName = ["show", "cancel", "release", "cancelRemoval", "deleteSchedule", "jobBatch"];
  await assertRefused([
    ...ofQueue.map((it) => () => management[it]("q", UNKNOWN)),
    ...ofName.map((it) => () => management[it]("q", "a", UNKNOWN)),
    () => management.ensureQueue("q", {}, UNKNOWN),
    () => management.setBucketLimits("t", "a", [], UNKNOWN),
  ]);
});

test("a delivery that is sent on, and an undefined option, are accepted", async (t) => {
  const broker = new Broker();
  const { producer } = await broker.connect(t);
  const job = new TestDelivery({ payload: "x" });
  for (const message of [job, { ...job, queue: "q" }, { queue: "q", json: 1, delay: undefined }]) {
    await producer.send(message);
  }
  assert.equal(broker.enqueued.length, 3);
});
