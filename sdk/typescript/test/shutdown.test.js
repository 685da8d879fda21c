import assert from "node:assert/strict";
import { test } from "node:test";
import { runWorkers } from "tanda-client";
import { Broker } from "./fila-broker.js";
import { pauseClock, until } from "./support.js";

const REQUEUED = ["nack a: tanda:requeue"];
const LONG_MS = 600_000;

/** Starts one job, whose handler ignores its signal and waits for `finish` or `fail`. */
async function startJob(t, { leaseMs, clientOptions, ...options } = {}) {
  const broker = new Broker("a", leaseMs);
  const client = await broker.connect(t, clientOptions);
  const { promise, resolve: finish, reject: fail } = Promise.withResolvers();
  let job;
  const handler = (delivery) => {
    job = delivery;
    return promise;
  };
  const worker = await client.consumer.work("q", handler, options);
  await until(() => job);
  return { broker, client, worker, job, finish, fail };
}

const WAYS = {
  stop: ({ worker }, timeoutMs) => worker.stop({ timeoutMs }),
  close: ({ client }, timeoutMs) => client.close({ timeoutMs }),
};

for (const [way, stop] of Object.entries(WAYS)) {
  for (const ending of ["finish", "fail"]) {
    test(`${way} renews the lease of a cancelled handler, and requeues on ${ending}`, async (t) => {
      const advance = pauseClock(t);
      const running = await startJob(t, { leaseMs: 300 });
      const stopped = stop(running, 100);
      await advance(...Array(10).fill(100));
      assert.deepEqual([running.job.cancelCause, running.broker.settled], ["shutdown", []]);
      running[ending]();
      await stopped;
      assert.deepEqual(running.broker.settled, REQUEUED);
    });
  }

  test(`${way} gives up on a handler that never returns, and leaves its lease`, async (t) => {
    const advance = pauseClock(t);
    const running = await startJob(t);
    await Promise.all([stop(running, 100), running.worker.done, advance(100, 5000)]);
    assert.deepEqual(running.broker.settled, []);
  });

  for (const first of ["stop", "outage"]) {
    test(`${way} outlasts an outage beyond waitMs, if the ${first} is first`, async (t) => {
      const advance = pauseClock(t);
      const running = await startJob(t, { clientOptions: { waitMs: 100 } });
      const steps = [() => stop(running, LONG_MS), () => running.broker.takeDown()];
      const results = [];
      for (const step of first === "stop" ? steps : steps.reverse()) {
        results.push(step());
        await advance(100);
      }
      running.finish();
      await advance(100, 100, 100);
      running.broker.isUp = true;
      await Promise.all([...results, advance(50, 50, 50, 50)]);
      assert.deepEqual([running.job.cancelCause, running.broker.settled], [undefined, ["ack a"]]);
    });
  }

  for (const timeouts of [
    [LONG_MS, 100],
    [100, LONG_MS],
  ]) {
    test(`the shorter timeout applies after ${way} with ${timeouts.join(" and ")}`, async (t) => {
      const advance = pauseClock(t);
      const running = await startJob(t);
      const stopped = timeouts.map((ms) => stop(running, ms));
      await advance(100);
      assert.equal(running.job.cancelCause, "shutdown");
      running.finish();
      await Promise.all(stopped);
      assert.deepEqual(running.broker.settled, REQUEUED);
    });
  }
}

test("a handler that returns after stop has given up is still requeued", async (t) => {
  const advance = pauseClock(t);
  const { broker, worker, finish } = await startJob(t, { leaseMs: 9000 });
  await Promise.all([worker.stop({ timeoutMs: 0 }), advance(1, ...Array(5).fill(3000))]);
  finish();
  await until(() => broker.settled.length > 0);
  assert.deepEqual(broker.settled, REQUEUED);
});

test("the time limit ends the wait for a cancelled handler, without using an attempt", async (t) => {
  const advance = pauseClock(t);
  const { broker, worker } = await startJob(t, { timeoutMs: 1000 });
  await Promise.all([worker.stop({ timeoutMs: 100 }), advance(100, 900)]);
  assert.deepEqual(broker.settled, REQUEUED);
});

test("a lease that is lost after the cancellation is not settled", async (t) => {
  const advance = pauseClock(t);
  const { broker, worker } = await startJob(t, { leaseMs: 300 });
  await Promise.all([worker.stop({ timeoutMs: 10 }), advance(10, 400)]);
  assert.deepEqual(broker.settled, []);
});

for (const name of ["SIGTERM", "SIGINT", "SIGHUP"]) {
  test(`runWorkers stops all workers on ${name}, and a later one cancels`, async (t) => {
    const advance = pauseClock(t);
    const listeners = process.listeners(name);
    const [quick, slow] = [await startJob(t), await startJob(t)];
    const ran = runWorkers([quick.worker, Promise.resolve(slow.worker)], { timeoutMs: LONG_MS });
    const onSignal = process.listeners(name).find((it) => !listeners.includes(it));
    onSignal(name);
    quick.finish();
    await Promise.all([quick.worker.done, advance(499)]);
    onSignal(name);
    await advance(1);
    assert.equal(slow.job.cancelCause, undefined);
    onSignal(name);
    await advance(1);
    assert.equal(slow.job.cancelCause, "shutdown");
    slow.finish();
    await ran;
    assert.deepEqual([quick.broker.settled, slow.broker.settled], [["ack a"], REQUEUED]);
    await advance(500);
    assert.deepEqual(process.listeners(name), listeners);
  });
}

test("runWorkers stops the others as soon as a worker fails, and then throws", async (t) => {
  const [failing, other] = [await startJob(t), await startJob(t)];
  const ran = runWorkers([other.worker, failing.worker], { timeoutMs: LONG_MS });
  failing.broker.deleteQueue();
  other.finish();
  await other.worker.done;
  failing.finish();
  await assert.rejects(ran, { code: "QueueNotFound" });
  assert.deepEqual(other.broker.settled, ["ack a"]);
});

test("runWorkers also stops for a worker that cannot start, and for its signal", async (t) => {
  const { consumer } = await new Broker().connect(t);
  const idle = () => consumer.work("q", () => {});
  await assert.rejects(runWorkers([idle(), consumer.work("q", "no handler")]), TypeError);
  await runWorkers([idle()], { signal: AbortSignal.abort() });
});
