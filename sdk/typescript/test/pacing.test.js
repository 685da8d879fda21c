import assert from "node:assert/strict";
import { test } from "node:test";
import { Lease } from "../dist/esm/fila/lease.js";
import { Broker } from "./fila-broker.js";
import { turn, until } from "./support.js";

const NAMES = [..."abcdefghijklmnopqrstuvwx"];

/** Returns a function that stands for synchronous work: time passes, but no timer fires. */
function fakeWork(t) {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  return (ms) => {
    now += ms;
  };
}

async function microtasks() {
  for (let count = 0; count < 100; count++) await null;
}

/** Resumes all handlers in one turn, each in its own callback, like timers that expire together. */
function together() {
  const waiting = [];
  return () =>
    new Promise((resolve) => {
      if (waiting.push(resolve) === NAMES.length) for (const each of waiting) setImmediate(each);
    });
}

for (const [what, before] of Object.entries({
  nothing: undefined,
  microtasks,
  turn,
  timers: together(),
})) {
  test(`short handlers that await ${what} and then block run once each`, async (t) => {
    const work = fakeWork(t);
    const broker = new Broker(NAMES, 3000);
    const client = await broker.connect(t);
    const errors = [];
    const handler = async () => {
      if (before) await before();
      work(500);
    };
    const options = { concurrency: NAMES.length, onError: (error) => errors.push(error.message) };
    await client.consumer.work("q", handler, options);
    await until(() => broker.settled.length === NAMES.length || errors.length > 0);
    assert.deepEqual([errors, broker.settled], [[], NAMES.map((name) => `ack ${name}`)]);
  });
}

test("an unanswered renewal counts only until the client could have read the reply", async (t) => {
  const work = fakeWork(t);
  const lease = new Lease(0, 300);
  lease.onRenewalSent(600);
  work(400);
  assert.equal(lease.held, true);
  await turn();
  await turn();
  assert.equal(lease.held, false);
});

for (const concurrency of [1, 4]) {
  test(`an ack and the next credit share a write, with ${concurrency} slots`, async (t) => {
    const broker = new Broker(NAMES);
    const client = await broker.connect(t);
    const running = [];
    const handler = () => new Promise((resolve) => running.push(resolve));
    await client.consumer.work("q", handler, { concurrency });
    await until(() => running.length === concurrency);
    running[0]();
    await until(() => running.length === concurrency + 1);
    assert.deepEqual(broker.writes, ["handshake", "consume", "ack+credit"]);
  });
}

test("handlers that finish in one callback share an ack request", async (t) => {
  const broker = new Broker(NAMES);
  const client = await broker.connect(t);
  const running = [];
  const handler = () => new Promise((resolve) => running.push(resolve));
  await client.consumer.work("q", handler, { concurrency: NAMES.length });
  await until(() => running.length === NAMES.length);
  for (const finish of running) finish();
  await until(() => broker.settled.length === NAMES.length);
  assert.match(broker.writes.join(), /^handshake,consume,ack(\+credit)+$/);
});

test("the broker has the acks of all earlier jobs when a handler starts", async (t) => {
  // Without the passage of time, all handlers start in one turn of the event loop.
  fakeWork(t);
  const broker = new Broker(NAMES);
  const client = await broker.connect(t);
  const acked = [];
  const handler = async () => acked.push(broker.settled.length);
  broker.withheld = [];
  const started = client.consumer.work("q", handler, { concurrency: NAMES.length });
  await until(() => broker.withheld.length > NAMES.length);
  // The deliveries arrive in one read.
  for (const send of broker.withheld.splice(0)) send();
  broker.withheld = undefined;
  await started;
  await until(() => acked.length === NAMES.length);
  assert.deepEqual(acked, [...NAMES.keys()]);
});
