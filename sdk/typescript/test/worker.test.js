import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Inbox } from "../dist/esm/core/subscription.js";
import { Delivery } from "../dist/esm/fila/delivery.js";
import { FilaError } from "../dist/esm/fila/errors.js";
import { checkHandler, Worker } from "../dist/esm/fila/worker.js";
import { turn } from "./support.js";

/** Starts a worker with one slot. The broker answers settlements, and by default no renewal. */
function start(handler, ids, leaseMs = 60_000, extend = () => new Promise(() => {})) {
  const log = [];
  const leases = {
    ack: { add: async ({ id }) => log.push(`ack ${id}`) },
    nack: { add: async ({ id, error }) => log.push(`nack ${id}: ${error}`) },
    extend: { add: extend },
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
      300,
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

test("a timeout beyond the range of timers does not expire at once", async () => {
  const { log, worker } = start(() => sleep(50), "a");
  await turn();
  await worker.stop({ timeoutMs: Infinity });
  assert.deepEqual(log, ["ack a"]);
});

test("a longer extension by the handler is neither shortened nor taken for expired", async () => {
  const extensions = [];
  const handler = async (job) => {
    await job.extendLease(60_000);
    await sleep(150);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
    await sleep(30);
  };
  const { log, worker } = start(handler, "a", 300, async ({ byMs }) => {
    extensions.push(byMs);
    return { leaseExpiresAt: byMs };
  });
  await turn();
  await worker.stop();
  assert.deepEqual([log, extensions], [["ack a"], [60_000]]);
});

test("a renewal that the handler's own ack overtakes does not abort the handler", async () => {
  let job;
  let aborted;
  const handler = async (delivery, signal) => {
    job = delivery;
    await sleep(400);
    aborted = signal.aborted;
  };
  const { worker } = start(handler, "a", 900, async () => {
    await job.ack();
    throw new FilaError(2, "settled");
  });
  await turn();
  await worker.stop();
  assert.equal(aborted, false);
});

test("a generator is refused as a handler, and nacked as a result", async () => {
  assert.throws(() => checkHandler(undefined), TypeError);
  for (const generator of [function* () {}, async function* () {}]) {
    assert.throws(() => checkHandler(generator), TypeError);
    const { log, worker } = start(async () => generator(), "a");
    await turn();
    await worker.stop();
    assert.match(log.join(), /^nack a: the handler returned a generator/);
  }
});

test("no handler starts for a lease that has expired", async () => {
  let calls = 0;
  const { log, worker } = start(() => calls++, "a", 0);
  await turn();
  await worker.stop();
  assert.deepEqual([calls, log], [0, []]);
});
