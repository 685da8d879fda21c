import assert from "node:assert/strict";
import { test } from "node:test";
import { Holdings } from "../dist/esm/fila/holdings.js";
import { Lease } from "../dist/esm/fila/lease.js";
import { Broker } from "./fila-broker.js";
import { pauseClock, turn } from "./support.js";

const u32 = (...values) => values.map((it) => it.toString(16).padStart(8, "0")).join("");
const workerOf = (trailer) => trailer.split(" ")[1].slice(0, 16);
/** The entry of `Consume` for a first attempt. */
const entry = (id, epoch) => id.replaceAll("-", "") + u32(epoch, 1, 0);

/** Starts a worker whose handlers wait for a call of `runs[n].finish` or `runs[n].fail`. */
async function start(t, payloads, { leaseMs, concurrency, ...settings } = {}) {
  const advance = pauseClock(t);
  const broker = Object.assign(new Broker(payloads, leaseMs), { resumes: true }, settings);
  const lines = [];
  const client = await broker.connect(t, { waitMs: 100, log: (line) => lines.push(line) });
  const runs = [];
  const errors = [];
  const handler = (job) => new Promise((finish, fail) => runs.push({ job, finish, fail }));
  const onError = (error) => errors.push(error.message);
  await client.consumer.work("q", handler, { concurrency, onError });
  /** Ends an outage, and waits for the retries. */
  const recover = () => {
    broker.isUp = true;
    return advance(...Array(6).fill(50));
  };
  return { advance, recover, broker, runs, errors, lines };
}

test("a broker without the capability gets only the published fields", async (t) => {
  const { advance, broker, runs } = await start(t, "a", { resumes: false });
  await advance(5000);
  runs[0].finish();
  await advance();
  assert.deepEqual([broker.settled, broker.trailers], [["ack a"], []]);
});

test("a subscription names its open deliveries, and each request names its own", async (t) => {
  const { advance, broker, runs, lines } = await start(t, "ab", { concurrency: 2 });
  await advance();
  runs[0].finish();
  await advance();
  broker.interrupt();
  await advance(5000);
  runs[1].fail(new Error("no"));
  await advance();
  const worker = workerOf(broker.trailers[0]);
  assert.deepEqual(broker.trailers, [
    `consume ${worker}${u32(1, 0)}`,
    `ack ${worker}${u32(1, 1, 0)}`,
    `consume ${worker}${u32(2, 1)}${entry(broker.ids[1], 1)}`,
    `extendLease ${worker}${u32(1, 1, 0)}`,
    `nack ${worker}${u32(1, 1, 0)}`,
  ]);
  assert.deepEqual([broker.dials, lines], [1, []]);
});

test("a named delivery can be serialized and cloned", async (t) => {
  const { advance, runs } = await start(t, "a");
  await advance();
  assert.equal(JSON.parse(JSON.stringify(runs[0].job)).id, structuredClone(runs[0].job).id);
});

test("only an interruption that repeats at once gets a delay", async (t) => {
  const { advance, broker } = await start(t, "");
  for (const _ of [1, 2]) {
    broker.interrupt();
    await advance();
  }
  assert.equal(broker.trailers.length, 2);
  await advance(25);
  assert.equal(broker.trailers.length, 3);
});

test("a delivery is still named after the worker has given it up", async (t) => {
  const { advance, recover, broker, runs } = await start(t, "a", { leaseMs: 300, resumes: false });
  await advance();
  broker.takeDown();
  await advance(100, 100, 100);
  assert.equal(runs[0].job.cancelCause, "lease_lost");
  broker.resumes = true;
  await recover();
  assert.ok(broker.trailers[0].endsWith(u32(2, 1) + entry(broker.ids[0], 1)));
});

test("a list that exceeds a frame starts a new worker", async (t) => {
  const { advance, broker, runs } = await start(t, "ab", { concurrency: 2, maxFrame: 64 });
  await advance();
  broker.interrupt();
  await advance();
  runs[0].finish();
  await advance();
  const [first, second, ack] = broker.trailers;
  assert.notEqual(workerOf(first), workerOf(second));
  assert.deepEqual([second.slice(-16), workerOf(ack)], [u32(1, 0), workerOf(first)]);
});

test("the deliveries that were given up have a limit", () => {
  const holdings = new Holdings();
  const { owner } = holdings.resume(Infinity);
  const add = (id, lease) => holdings.add({ id, attempt: 1, redrives: 0, lease }, owner);
  add("running", new Lease(0, 600_000));
  add("settling", Object.assign(new Lease(0, 0), { settling: true }));
  for (let id = 0; id < 10_000; id++) add(id, new Lease(0, 0));
  const ids = holdings.resume(Infinity).deliveries.map((it) => it.id);
  assert.deepEqual([ids[0], ids[1], ids.at(-1)], ["running", "settling", 9999]);
  assert.ok(ids.length > 1024 && ids.length < 3000);
});

test("a full worker requeues the job that a new subscription's minimum credit brings", async (t) => {
  const { advance, broker } = await start(t, "abc");
  await advance();
  broker.interrupt();
  await advance();
  assert.deepEqual([broker.ids.length, broker.settled], [2, ["nack b: tanda:requeue"]]);
});

for (const [resumes, settled] of [
  [true, ["ack a"]],
  [false, []],
]) {
  test(`an ack ${resumes ? "outlasts" : "ends with"} the lease on the client's clock`, async (t) => {
    const { advance, recover, broker, runs } = await start(t, "a", { leaseMs: 300, resumes });
    await advance();
    broker.takeDown();
    runs[0].finish();
    await advance(...Array(10).fill(100));
    broker.resetLeases(1000);
    await recover();
    assert.deepEqual(broker.settled, settled);
  });
}

test("a nack in doubt is repeated, and its MessageNotFound is not reported", async (t) => {
  const { advance, recover, broker, runs, errors } = await start(t, "a");
  await advance();
  broker.withheld = [];
  runs[0].fail(new Error("no"));
  await advance();
  broker.withheld = undefined;
  broker.takeDown();
  await advance(...Array(5).fill(100));
  await recover();
  const nacks = broker.trailers.filter((it) => it.startsWith("nack"));
  assert.deepEqual([nacks.length, errors], [2, ["no"]]);
});

test("the worker repeats a handler's own settlement that an outage has failed", async (t) => {
  const { advance, recover, broker, runs } = await start(t, "a");
  await advance();
  broker.takeDown();
  runs[0].finish(runs[0].job.postpone(1, "later"));
  await advance(...Array(5).fill(100));
  await recover();
  assert.deepEqual(broker.settled, ["nack a: tanda:postpone:later"]);
});

test("a failed renewal is repeated before the next one is due", async (t) => {
  const { advance, recover, broker } = await start(t, "a");
  await advance();
  broker.takeDown();
  await advance(5000, 100, 100);
  await recover();
  assert.ok(broker.trailers.some((it) => it.startsWith("extendLease")));
});

for (const [leftMs, started] of [
  [1000, 1],
  [-1, 0],
]) {
  test(`${started} handlers start for a lease that is over by the wall clock`, async (t) => {
    const { advance, broker, runs } = await start(t, "a", { clockOffsetMs: -3_600_000 });
    broker.resetLeases(leftMs);
    await advance(0);
    assert.match(broker.writes.join(), /extendLease/);
    assert.equal(runs.length, started);
  });
}

test("a job that has not started survives an outage beyond its lease", async (t) => {
  const settings = { leaseMs: 300, clockOffsetMs: -3_600_000 };
  const { advance, recover, broker, runs } = await start(t, "a", settings);
  await turn();
  broker.takeDown();
  await advance(...Array(10).fill(100));
  assert.equal(runs.length, 0);
  broker.resetLeases(1000);
  await recover();
  assert.deepEqual([runs.length, runs[0].job.cancelCause], [1, undefined]);
});
