import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, Management } from "tanda-client";
import { connect as connectFire } from "tanda-client/firemq/browser";
import { TestDelivery } from "tanda-client/testing";
import { Broker } from "./fila-broker.js";
import { turn } from "./support.js";

function recordLog() {
  const lines = [];
  return { lines, log: (line) => lines.push(line.replace("an option is ignored: ", "")) };
}

test("each unknown option is reported once, with the nearest known one", async (t) => {
  const { lines, log } = recordLog();
  const broker = new Broker();
  const { producer, consumer } = await broker.connect(t, { log });
  for (const _ of "12") {
    await producer.send({ queue: "q", json: 1, delay: 60_000, fairness_key: "a" }, { ttl: 1 });
    await consumer.work("q", () => {}, { concurency: 2, timeout: 1 });
    await consumer.subscribe("q", { noAck: true });
  }
  assert.deepEqual(lines, [
    'a message has no option "delay"; did you mean "delayMs"?',
    'a message has no option "fairness_key"; did you mean "fairnessKey"?',
    'send has no option "ttl"; did you mean "ttlMs" in the message?',
    'work has no option "concurency"; did you mean "concurrency"?',
    'work has no option "timeout"; did you mean "timeoutMs"?',
    'subscribe has no option "noAck"; its options are prefetch, throttles, signal',
  ]);
  assert.equal(broker.enqueued.length, 2);
});

test("every client checks its options before it connects", async () => {
  const { lines, log } = recordLog();
  const signal = AbortSignal.abort();
  await assert.rejects(connect("localhost", { log, signal, apikey: "k", tls: { certs: "" } }));
  await assert.rejects(connectFire("ws://localhost", { log, signal, reconnect: { maxDelay: 1 } }));
  new Management("http://localhost", { log, user: "u" });
  await turn();
  const suggestions = lines.map((line) => /mean "(\w+)"/.exec(line)[1]);
  assert.deepEqual(suggestions, ["apiKey", "cert", "maxDelayMs", "username"]);
});

test("a delivery that is sent on, and an undefined option, cause no warning", async (t) => {
  const { lines, log } = recordLog();
  const { producer } = await new Broker().connect(t, { log });
  const job = new TestDelivery({ payload: "x" });
  for (const message of [job, { ...job, queue: "q" }, { queue: "q", json: 1, delay: undefined }]) {
    await producer.send(message);
  }
  assert.deepEqual(lines, []);
});
