import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Inbox } from "../dist/esm/core/subscription.js";
import { Delivery } from "../dist/esm/fila/delivery.js";
import { Worker } from "../dist/esm/fila/worker.js";
import { turn } from "./support.js";

/** Starts a worker with one slot. The broker answers settlements, but no renewal. */
function start(handler, ids, leaseMs = 60_000) {
  const log = [];
  const leases = {
    ack: { add: async ({ id }) => log.push(`ack ${id}`) },
    nack: { add: async ({ id, error }) => log.push(`nack ${id}: ${error}`) },
    extend: { add: () => new Promise(() => {}) },
  };
  const inbox = new Inbox(10, { cancel: async () => {} });
  inbox.open();
  for (const id of ids) {
    inbox.push(new Delivery({ id, leasedAt: 0, leaseExpiresAt: leaseMs }, leases, inbox.release));
  }
  const settings = { concurrency: 1, closed: new AbortController().signal };
  return { log, inbox, worker: new Worker(inbox.subscription, handler, settings) };
}

test("returning acks, throwing nacks, and the handler's own settlement stands", async () => {
  const { log, worker } = start(async (job) => {
    if (job.id === "b") throw new Error("broken");
    if (job.id === "c") await job.nack("later");
  }, "abc");
  await turn();
  await worker.stop();
  assert.deepEqual(log.sort(), ["ack a", "nack b: broken", "nack c: later"]);
});

test("stopping requeues a message that waits for a slot", async () => {
  const { log, worker } = start(() => sleep(20), "ab");
  await turn();
  await worker.stop();
  assert.deepEqual(log, ["nack b: tanda:requeue", "ack a"]);
});

test("a lease that cannot be renewed aborts the handler, and is not settled", async () => {
  const reason = await new Promise((resolve) => {
    const { log, worker } = start(
      async (_, signal) => {
        await sleep(5000, undefined, { signal }).catch(() => {});
        await worker.stop();
        resolve([signal.reason.message, log]);
      },
      "a",
      30,
    );
  });
  assert.deepEqual(reason, ["the lease expired before it was renewed", []]);
});

test("an ended subscription rejects done, also for a late listener", async () => {
  const { inbox, worker } = start(() => {}, "");
  inbox.end(new Error("deleted"));
  await turn();
  await assert.rejects(worker.done, /deleted/);
});
