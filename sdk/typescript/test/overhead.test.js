// Counts the timers and promises of a job, because they are a large part of a worker's CPU time.

import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { test } from "node:test";
import { defineJob, Jobs } from "tanda-client";
import { Endpoint } from "../dist/esm/jobs/endpoint.js";
import { Broker } from "./fila-broker.js";
import { pauseClock, until } from "./support.js";

/** Two of these are for each read of deliveries, and one is the handler's own. */
const PROMISES_MAX = 16;
const WARM_UP_JOBS = 200;
const COUNTED_JOBS = 400;

/** Stops the clock, so that every job is brief. Returns counters of what the process creates. */
function startCounting(t) {
  pauseClock(t);
  const created = { timers: 0, promises: 0 };
  // The end of the test restores these functions, together with the clock.
  for (const name of ["setTimeout", "setInterval"]) {
    const start = globalThis[name];
    globalThis[name] = (...given) => {
      created.timers++;
      return start(...given);
    };
  }
  const hook = createHook({
    init(_, type) {
      if (type === "PROMISE") created.promises++;
    },
  }).enable();
  t.after(() => hook.disable());
  return created;
}

for (const concurrency of [1, 10, 100]) {
  test(`a brief job creates no timer and few promises, with ${concurrency} slots`, async (t) => {
    const created = startCounting(t);
    const total = WARM_UP_JOBS + COUNTED_JOBS + concurrency;
    const broker = new Broker(Array(total).fill("{}"));
    Object.assign(broker, { resumes: true, headers: { "tanda-job": "brief" } });
    const client = await broker.connect(t);
    t.mock.method(Endpoint.prototype, "connect", async () => client);
    t.mock.method(Endpoint.prototype, "request", async () => ({}));
    const counts = [];
    const counted = Promise.withResolvers();
    const handler = defineJob("brief", { queue: "q", timeoutMs: 60_000 }).handle(async () => {
      if (counts.push({ ...created }) === total) counted.resolve();
    });
    new Jobs({ url: "http://127.0.0.1:1" }).start([handler], { concurrency });
    await counted.promise;
    await until(() => broker.settled.length === total);

    const [first, last] = [counts[WARM_UP_JOBS], counts[WARM_UP_JOBS + COUNTED_JOBS]];
    const each = (name) => (last[name] - first[name]) / COUNTED_JOBS;
    const found = `a job created ${each("timers")} timers and ${each("promises")} promises`;
    assert.ok(each("timers") === 0 && each("promises") <= PROMISES_MAX, found);
    assert.deepEqual(new Set(broker.settled), new Set(["ack {}"]));
  });
}
