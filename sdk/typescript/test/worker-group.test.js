// A broker chooses the worker that receives a job. These tests choose it themselves.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { Intervals } from "../dist/esm/core/intervals.js";
import { Log } from "../dist/esm/core/log.js";
import { Inbox } from "../dist/esm/core/subscription.js";
import { Delivery } from "../dist/esm/fila/delivery.js";
import { Pacer } from "../dist/esm/fila/pacer.js";
import { Renewals } from "../dist/esm/fila/renewal.js";
import { Slots } from "../dist/esm/fila/slots.js";
import { Worker } from "../dist/esm/fila/worker.js";
import { Dispatcher } from "../dist/esm/jobs/dispatcher.js";
import { WorkerGroup } from "../dist/esm/jobs/worker-group.js";
import { pauseClock } from "./support.js";

const LEASE_MS = 300;
const ONE_SECOND = Array(10).fill(100);

function setUp(t) {
  const advance = pauseClock(t);
  const [settled, runs, lines] = [[], [], []];
  const group = new WorkerGroup(new Log((line) => lines.push(line)));
  const leases = {
    ack: { add: async ({ id }) => settled.push(`ack ${id}`) },
    nack: { add: async ({ id, error }) => settled.push(`${error} ${id}`) },
    extend: { add: async ({ byMs }) => ({ leaseExpiresAt: performance.now() + byMs }) },
  };

  /** Starts a worker with one slot for the job `name`. Its handlers wait for `finish`. */
  function start(name, { subscribed, timeoutMs } = {}) {
    const inbox = new Inbox(10, { cancel: async () => {} });
    inbox.open();
    const handler = defineJob(name).handle((_, { id, signal }) => {
      const { promise, resolve, reject } = Promise.withResolvers();
      signal.addEventListener("abort", reject);
      runs.push({ id, worker: member, signal, finish: resolve });
      return promise;
    });
    const [processor] = Dispatcher.byQueue([handler], [], new Log(false));
    const stopping = new AbortController();
    const started = group.join(processor, stopping.signal, async (route) => {
      await subscribed;
      const context = { processor, timeoutMs, slots: new Slots(1, new Pacer()), report() {} };
      const intervals = new Intervals();
      const leasing = { intervals, renewals: new Renewals(intervals), renewIntervalMs: 5000 };
      return new Worker(inbox, { ...context, ...leasing }, route);
    });
    const member = {
      receive(job, id) {
        const now = Date.now() + 3_600_000; // The wall clock never reaches the lease's end.
        const content = { id, headers: { "tanda-job": job }, payload: Buffer.from("{}") };
        const lease = { attempt: 1, leasedAt: now, leaseExpiresAt: now + LEASE_MS };
        inbox.push(new Delivery({ ...content, ...lease }, leases, () => {}));
      },
      async stop(timeoutMs) {
        stopping.abort();
        await (await started).stop({ timeoutMs });
      },
    };
    return member;
  }
  return { advance, settled, runs, lines, start };
}

test("a job keeps its lease while it waits for its worker's start, and for a slot", async (t) => {
  const { advance, settled, runs, start } = setUp(t);
  const subscription = Promise.withResolvers();
  const a = start("a");
  start("b", { subscribed: subscription.promise, timeoutMs: 1500 });
  for (const id of "12") a.receive("b", id);
  await advance(...ONE_SECOND);
  subscription.resolve();
  for (const index of [0, 1]) {
    await advance(...ONE_SECOND);
    assert.equal(runs.length, index + 1);
    runs[index].finish();
  }
  await advance();
  assert.deepEqual(settled, ["ack 1", "ack 2"]);
});

test("a job is requeued if its worker cannot start", async (t) => {
  const { advance, settled, start } = setUp(t);
  const subscription = Promise.withResolvers();
  start("a").receive("b", "1");
  start("b", { subscribed: subscription.promise });
  await advance();
  subscription.reject(new Error("refused"));
  await advance();
  assert.deepEqual(settled, ["tanda:requeue 1"]);
});

test("a worker's stop neither cancels nor awaits a job that it has passed on", async (t) => {
  const { advance, settled, runs, start } = setUp(t);
  const [a] = [start("a"), start("b")];
  a.receive("b", "1");
  await advance();
  await a.stop(0);
  await advance(...ONE_SECOND);
  runs[0].finish();
  await advance();
  assert.deepEqual(settled, ["ack 1"]);
});

test("a passed job has the grace period of its worker, and a waiting one is requeued", async (t) => {
  const { advance, settled, runs, start } = setUp(t);
  const [a, b] = [start("a"), start("b")];
  for (const id of "12") a.receive("b", id);
  await advance();
  const stopped = b.stop(1100);
  await advance(...ONE_SECOND);
  assert.deepEqual([settled, runs[0].signal.aborted], [["tanda:requeue 2"], false]);
  await advance(100);
  await stopped;
  assert.deepEqual(settled, ["tanda:requeue 2", "tanda:requeue 1"]);
});

test("the receiving worker runs a job if it can, and the others take turns", async (t) => {
  const { advance, runs, lines, start } = setUp(t);
  const workers = [start("b"), start("b")];
  await advance();
  assert.deepEqual(lines, []);
  workers.push(start("b"), start("a"), start("c"));
  workers[2].receive("b", "1");
  await advance();
  for (const id of "23") workers[3].receive("b", id);
  await advance();
  const runners = runs.map((it) => workers.indexOf(it.worker));
  assert.deepEqual(runners, [2, 0, 1]);
  assert.equal(lines.length, 1);
  assert.match(lines[0], /"jobs".*another queue/);
});
