// Hints on connections through the HTTP port. Each node here has its own jobs.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Broker } from "./fila-broker.js";
import { pauseClock } from "./support.js";

/** Connects to the node `first`, which names `hint` as the leader. The URL also has `Second`. */
async function connect(t, hint) {
  const advance = pauseClock(t);
  const first = Object.assign(new Broker("a"), { resumes: true, leader: hint });
  const second = Object.assign(new Broker("b"), { resumes: true });
  const dialed = [];
  const brokers = { "first:80": first, "Second:80": second };
  const client = await Broker.connectAny(t, brokers, { isUpgraded: true, dialed });
  const runs = [];
  const handler = (job) => new Promise((finish) => runs.push({ text: job.text(), finish }));
  const work = () => client.consumer.work("q", handler, { concurrency: 2 });
  const send = () => Promise.all([client.producer.send({ queue: "q", payload: "" }), advance(0)]);
  return { advance, first, second, dialed, runs, work, send };
}

test("a sender follows a hint that the URL has in another case", async (t) => {
  const { first, second, send } = await connect(t, "sECOND:80");
  await send();
  await send();
  assert.deepEqual([first.enqueued.length, second.enqueued.length], [1, 1]);
});

test("a worker cancels its subscription, and resumes it at the leader", async (t) => {
  const { advance, first, second, runs, work } = await connect(t, "second:80");
  await work();
  await advance(0);
  assert.deepEqual(first.writes, ["handshake", "consume", "cancel+ping"]);
  const worker = first.trailers[0].slice(0, "consume ".length + 16);
  const held = first.ids[0].replaceAll("-", "");
  assert.match(second.trailers.join(), new RegExp(`^${worker}0000000200000001${held}`));
  assert.equal(runs.map((it) => it.text).join(), "a,b");
});

for (const hint of ["third:80", "second:81", "second", "FIRST:80"]) {
  test(`the hint ${hint} causes no connection and no move`, async (t) => {
    const { advance, first, dialed, work, send } = await connect(t, hint);
    await work();
    await send();
    await advance(1000);
    assert.deepEqual([dialed, first.writes], [["first:80"], ["handshake", "consume", "enqueue"]]);
  });
}

test("an ignored hint does not delay the next one", async (t) => {
  const { first, second, send } = await connect(t, "third:80");
  await send();
  first.leader = "second:80";
  await send();
  await send();
  assert.equal(second.enqueued.length, 1);
});

test("a worker stays if the leader is down, and tries it when it next subscribes", async (t) => {
  const { advance, first, second, runs, work } = await connect(t, "second:80");
  second.isUp = false;
  await work();
  await advance(0);
  runs[0].finish();
  await advance();
  assert.deepEqual([second.dials, first.writes.slice(2)], [1, ["ack+credit"]]);
  second.isUp = true;
  first.interrupt();
  await advance(0, 25);
  assert.equal(runs[1]?.text, "b");
});

test("a worker that stops while it connects to the leader does not subscribe there", async (t) => {
  const { advance, second, work } = await connect(t, "second:80");
  second.withheld = [];
  const worker = await work();
  await advance(0);
  void worker.stop();
  await advance();
  second.withheld[0]();
  await advance(100);
  assert.deepEqual(second.writes, ["handshake"]);
});
