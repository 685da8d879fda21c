import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { test } from "node:test";
import { Intervals } from "../dist/esm/core/intervals.js";
import { Inbox } from "../dist/esm/core/subscription.js";
import { Delivery } from "../dist/esm/fila/delivery.js";
import { FilaError } from "../dist/esm/fila/errors.js";
import { PermanentError } from "../dist/esm/fila/failure.js";
import { checkHandler, processorOf } from "../dist/esm/fila/handler.js";
import { Pacer } from "../dist/esm/fila/pacer.js";
import { Renewals } from "../dist/esm/fila/renewal.js";
import { Slots } from "../dist/esm/fila/slots.js";
import { Worker } from "../dist/esm/fila/worker.js";
import { pauseClock, turn, until } from "./support.js";

// The wall clock never reaches the end of a lease, however busy the machine is.
const BROKER_EPOCH = Date.now() + 3_600_000;

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Starts a worker with one slot. The broker answers settlements, and by default no renewal. */
function start(handler, ids, leaseMs = 60_000, extend = () => new Promise(() => {}), options = {}) {
  const log = [];
  const leases = {
    ack: { add: async ({ id }) => log.push(`ack ${id}`) },
    nack: { add: async ({ id, error }) => log.push(`nack ${id}: ${error}`) },
    extend: { add: extend },
  };
  const inbox = new Inbox(10, { cancel: async () => {} });
  inbox.open();
  // What the broker had received when each credit was returned.
  const credits = [];
  for (const id of ids) {
    const message = {
      id,
      payload: Buffer.from(id, "latin1"),
      leasedAt: BROKER_EPOCH,
      leaseExpiresAt: BROKER_EPOCH + leaseMs,
    };
    inbox.push(new Delivery(message, leases, () => credits.push(log.join())));
  }
  const intervals = new Intervals();
  const settings = {
    processor: processorOf(handler),
    slots: new Slots(1, new Pacer()),
    intervals,
    renewals: new Renewals(intervals),
    report() {},
    renewIntervalMs: 5000,
    closed: new AbortController().signal,
    ...options,
  };
  const worker = new Worker(inbox, settings);
  const close = () => intervals.close();
  worker.done.then(close, close);
  return { log, credits, inbox, worker };
}

test("returning acks, throwing nacks, and the handler's own settlement stands", async () => {
  const { log, worker } = start(async (job) => {
    if (job.id === "b") throw new Error("broken");
    if (job.id === "c") await job.nack("later");
  }, "abc");
  await until(() => log.length === 3);
  await worker.stop();
  assert.deepEqual(log.sort(), ["ack a", "nack b: broken", "nack c: later"]);
});

test("stopping requeues a message that waits for a slot", async (t) => {
  const advance = pauseClock(t);
  const { log, worker } = start(() => sleep(20), "ab");
  await advance();
  await Promise.all([worker.stop(), advance(20)]);
  assert.deepEqual(log, ["nack b: tanda:requeue", "ack a"]);
});

test("a lease that cannot be renewed aborts the handler, and is not settled", async (t) => {
  const advance = pauseClock(t);
  let reason;
  const handler = async (_, signal) => {
    await once(signal, "abort");
    reason = signal.reason.message;
  };
  const { log, worker } = start(handler, "a", 300);
  await advance(100, 100, 100);
  assert.equal(reason, "the lease expired before it was renewed");
  await worker.stop();
  assert.deepEqual(log, []);
});

test("an ended subscription rejects done, also for a late listener", async () => {
  const { inbox, worker } = start(() => {}, "");
  inbox.end(new Error("deleted"));
  await turn();
  await assert.rejects(worker.done, /deleted/);
});

test("a timeout beyond the range of timers does not expire at once", async () => {
  let running;
  const { log, worker } = start(() => (running = sleep(50)), "a");
  await until(() => running);
  await worker.stop({ timeoutMs: Infinity });
  assert.deepEqual(log, ["ack a"]);
});

test("a longer extension by the handler is neither shortened nor taken for expired", async (t) => {
  const advance = pauseClock(t);
  const ends = [];
  const handler = async (job) => {
    await job.extendLease(60_000);
    await sleep(580);
  };
  const { log, worker } = start(handler, "a", 300, async ({ byMs }) => {
    ends.push(performance.now() + byMs);
    return { leaseExpiresAt: BROKER_EPOCH + ends.at(-1) };
  });
  // The second step is a blocked event loop, and outlasts the original lease.
  await advance(150, 400, 30);
  await worker.stop();
  assert.deepEqual([log, ends], [["ack a"], [60_000, 60_000, 60_000]]);
});

test("a renewal that the handler's own ack overtakes does not abort the handler", async (t) => {
  const advance = pauseClock(t);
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
  await advance(300, 100);
  await worker.stop();
  assert.equal(aborted, false);
});

test("a generator is refused as a handler, and nacked as a result", async () => {
  assert.throws(() => checkHandler(undefined), TypeError);
  for (const generator of [function* () {}, async function* () {}]) {
    assert.throws(() => checkHandler(generator), TypeError);
    const { log, worker } = start(async () => generator(), "a");
    await until(() => log.length > 0);
    await worker.stop();
    assert.match(log.join(), /^nack a: the handler returned a generator/);
  }
});

test("no handler starts for a lease that has expired", async () => {
  let calls = 0;
  const { log, credits, worker } = start(() => calls++, "a", 0);
  await until(() => credits.length > 0);
  await worker.stop();
  assert.deepEqual([calls, log], [0, []]);
});

test("only a permanent failure is sent as a rejection", async () => {
  const commonJs = await import("../dist/cjs/fila/failure.js");
  for (const [handler, reason] of [
    [() => Promise.reject(new PermanentError("no")), "tanda:reject:no"],
    [() => Promise.reject(new commonJs.PermanentError("no")), "tanda:reject:no"],
    [(job) => job.json({ permanent: true }), "tanda:reject:the payload is not valid JSON"],
    [(job) => job.nack("tanda:reject:no", { retryAfterMs: 0 }), " tanda:reject:no"],
    [() => Promise.reject(new SyntaxError("own")), "own"],
    [() => Promise.reject(null), "null"],
  ]) {
    const { log, worker } = start(handler, ['"\xff"']);
    await until(() => log.length > 0);
    await worker.stop();
    assert.deepEqual(log, [`nack "\xff": ${reason}`]);
  }
});

test("an invalid payload is retried unless the handler asks otherwise", async () => {
  const { log, worker } = start((job) => job.json(), "a");
  await until(() => log.length > 0);
  await worker.stop();
  assert.match(log[0], /^nack a: (?!tanda:reject:)/);
});

test("the time limit nacks at once, and the credit waits for the handler", async (t) => {
  const advance = pauseClock(t);
  let code;
  const handler = async (job) => {
    await sleep(300);
    code = job.cancelCause;
  };
  const { log, credits, worker } = start(handler, "a", 60_000, undefined, { timeoutMs: 100 });
  const nack = "nack a: the handler exceeded its time limit of 100 ms";
  await advance(100);
  assert.deepEqual([log, credits], [[nack], []]);
  await advance(200);
  await worker.stop();
  assert.deepEqual([code, log, credits], ["timeout", [nack], [nack]]);
});

test("credit follows the settlement", async () => {
  const { credits, worker } = start(() => {}, "a");
  await until(() => credits.length > 0);
  await worker.stop();
  assert.deepEqual(credits, ["ack a"]);
});

test("a handler whose timer is due within its limit outlasts a blocked event loop", async () => {
  const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  // The jobs share the timer that the first one starts, which precedes the second one's own.
  const handler = ({ id }) => (id === "a" ? block(20) : Promise.all([sleep(40), block(60)]));
  const { log, worker } = start(handler, "ab", 60_000, undefined, { timeoutMs: 50 });
  await until(() => log.length === 2);
  await worker.stop();
  assert.deepEqual(log, ["ack a", "ack b"]);
});

test("each handler starts in the async context of the worker's start", async () => {
  const storage = new AsyncLocalStorage();
  const seen = [];
  const handler = ({ id }) => {
    seen.push(storage.getStore());
    storage.enterWith(id);
  };
  const { log, worker } = storage.run("start", () => start(handler, "abc"));
  await until(() => log.length === 3);
  await worker.stop();
  assert.deepEqual(seen, ["start", "start", "start"]);
});
