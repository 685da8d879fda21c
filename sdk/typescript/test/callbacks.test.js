import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob, Jobs } from "tanda-client";
import { Link } from "../dist/esm/core/link.js";
import { Batch } from "../dist/esm/fila/batch.js";
import { Cluster } from "../dist/esm/fila/cluster.js";
import { Job } from "../dist/esm/fila/job.js";
import { FireClient } from "../dist/esm/firemq/client.js";
import { Connector } from "../dist/esm/firemq/connector.js";
import { Endpoint } from "../dist/esm/jobs/endpoint.js";
import { Broker } from "./fila-broker.js";
import { until } from "./support.js";

const MESSAGE = { queue: "q", payload: "m" };

function fail() {
  throw new Error("a bug");
}

/** Returns a sink for the option `log`, and a function that waits for a line. */
function collect() {
  const lines = [];
  const logged = (pattern) => until(() => lines.some((it) => pattern.test(it)));
  return { log: (line) => lines.push(line), logged };
}

/** Fails one job, loses the connection, and then checks that the client still works. */
async function failAndReconnect(t, clientOptions, workOptions) {
  const broker = new Broker("a");
  const client = await broker.connect(t, clientOptions);
  const handler = () => Promise.reject(new Error("no"));
  const worker = await client.consumer.work("q", handler, workOptions);
  await until(() => broker.settled.length > 0);
  broker.takeDown();
  broker.isUp = true;
  await until(() => broker.dials > 1);
  await client.producer.send(MESSAGE);
  await worker.stop();
  assert.deepEqual([broker.settled, broker.enqueued.length], [["nack a: no"], 1]);
}

// The test runner also fails a test for an uncaught error, which would end an application.
for (const [way, callback] of Object.entries({ throws: fail, rejects: async () => fail() })) {
  test(`a log that ${way} changes nothing, and its lines go to the console`, async (t) => {
    const { log, logged } = collect();
    t.mock.method(console, "warn", log);
    await failAndReconnect(t, { log: callback, onStatus: callback });
    await logged(/^tanda: the handler failed: .*the log callback failed: a bug/);
  });

  test(`a console that ${way} changes nothing`, async (t) => {
    t.mock.method(console, "warn", callback);
    await failAndReconnect(t, { log: undefined });
  });

  test(`the callbacks of a Fila client are logged if one ${way}`, async (t) => {
    const { log, logged } = collect();
    await failAndReconnect(t, { log, onStatus: callback }, { onError: callback });
    await logged(/^a callback failed: onStatus: Error: a bug/);
    await logged(/^a callback failed: onError: Error: a bug/);
  });

  test(`the callbacks of named jobs are logged if one ${way}`, async (t) => {
    const { log, logged } = collect();
    t.mock.method(Endpoint.prototype, "connect", (it) => new Broker().connect(t, { ...it, log }));
    t.mock.method(Endpoint.prototype, "request", () => Promise.reject(new Error("refused")));
    const jobs = new Jobs({ url: "http://127.0.0.1:1", log, onStatus: callback });
    const worker = jobs.start([defineJob("a").handle(() => {})], { onError: callback });
    await assert.rejects(worker.done, /refused/);
    await logged(/^a callback failed: onStatus: Error: a bug/);
    await logged(/^a callback failed: onError: Error: a bug/);
  });

  test(`the callback of a FireMQ client is logged if it ${way}`, async (t) => {
    const { log, logged } = collect();
    t.mock.method(Connector.prototype, "connect", async (_, { onError }) => {
      onError(new Error("refused"));
      return { closed: new Promise(() => {}) };
    });
    await FireClient.connect([{ address: "a" }], {}, { log, onError: callback });
    await logged(/^a callback failed: onError: Error: a bug/);
  });
}

const FAULTS = {
  "forms batches": (t) => t.mock.method(Cluster.prototype, "leaderOf", fail),
  "reads results": (t) => t.mock.method(Batch.prototype, "answer", fail),
  reconnects: (t, broker) => {
    t.mock.method(Link.prototype, "report", ({ state }) => state === "reconnecting" && fail());
    broker.takeDown();
  },
};

for (const [task, inject] of Object.entries(FAULTS)) {
  test(`a call fails if the task that ${task} dies`, { timeout: 60_000 }, async (t) => {
    const { log, logged } = collect();
    const broker = new Broker();
    const client = await broker.connect(t, { log, waitMs: 600_000 });
    const worker = await client.consumer.work("q", () => {});
    inject(t, broker);
    await assert.rejects(client.producer.send(MESSAGE));
    await assert.rejects(worker.done, /a background task failed: a bug/);
    await logged(/^the client has stopped: a background task failed: a bug/);
  });
}

test("a call fails if the loop of a worker dies", { timeout: 60_000 }, async (t) => {
  const { log, logged } = collect();
  const client = await new Broker("a").connect(t, { log });
  t.mock.method(Job.prototype, "start", fail);
  const worker = await client.consumer.work("q", () => {});
  await assert.rejects(worker.subscriptionEnded, /a background task failed: a bug/);
  await assert.rejects(client.producer.send(MESSAGE), { name: "ClosedError" });
  await logged(/^the client has stopped: a background task failed: a bug/);
});
