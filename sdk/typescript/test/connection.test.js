import assert from "node:assert/strict";
import { test } from "node:test";
import { noop } from "../dist/esm/core/async.js";
import { TandaError } from "../dist/esm/core/errors.js";
import { FilaConnection } from "../dist/esm/fila/connection.js";
import * as wire from "../dist/esm/fila/protocol.js";
import { FireConnection } from "../dist/esm/firemq/connection.js";
import { Delivery } from "../dist/esm/firemq/delivery.js";
import { Op, readFrame } from "../dist/esm/firemq/protocol.js";
import { fakeSocket, mutations, pauseClock, TIMEOUTS, turn, unhex, vectors } from "./support.js";

const { signal } = new AbortController();
const FRAMES = { fila: vectors("fila").frames, firemq: vectors("firemq").frames };
const frame = (protocol, name) => unhex(FRAMES[protocol].find((each) => each.name === name).frame);

async function openFila(keepaliveMs = 0, timeouts = TIMEOUTS) {
  const socket = fakeSocket();
  const connection = new FilaConnection({ address: "peer" }, timeouts);
  const opening = connection.open(socket.dial, { keepaliveMs }, signal);
  await turn();
  connection.receiveBytes(frame("fila", "handshake accepted"));
  await opening;
  return { connection, socket };
}

async function openFire(greeting = frame("firemq", "welcome")) {
  const socket = fakeSocket();
  const errors = [];
  const onError = (error) => errors.push(error.code);
  const settings = { hello: {}, ...TIMEOUTS, maxInFlight: 2, onFlow() {}, onError };
  const connection = new FireConnection({ address: "peer" }, settings);
  const opening = connection.open(socket.dial, signal);
  await turn();
  connection.receiveBytes(greeting);
  await opening;
  return { connection, socket, errors };
}

test("a reply may arrive one byte at a time", async () => {
  const { connection } = await openFila();
  const reply = connection.request(wire.getConfig, new Uint8Array(2), 19);
  for (const byte of frame("fila", "configuration")) connection.receiveBytes(Uint8Array.of(byte));
  assert.deepEqual(await reply, { errno: 0, value: "10" });
});

test("an oversized frame ends the connection at its length prefix", async () => {
  const { connection } = await openFila();
  const reply = connection.request(wire.listQueues, new Uint8Array(0));
  connection.receiveBytes(unhex("01000001"));
  assert.equal(connection.error.name, "ProtocolError");
  await assert.rejects(reply, { name: "ConnectionError", outcomeUnknown: true });
  await assert.rejects(openFire(unhex("000100010100000000")), /65537 bytes/);
});

test("a silent peer is pinged and then left", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const { connection, socket } = await openFila(400);
  t.mock.timers.tick(400);
  await turn();
  assert.equal(socket.sent.at(-1)[0], wire.Op.ping);
  assert.equal(connection.error, undefined);
  t.mock.timers.tick(100);
  assert.match(connection.error.message, /silent for 400 ms/);
});

test("without pings, only an unanswered write ends a silent connection", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const { connection, socket } = await openFila(0, { ...TIMEOUTS, tcpKeepaliveMs: 200 });
  t.mock.timers.tick(1000);
  await turn();
  assert.deepEqual([socket.sent.length, connection.error], [1, undefined]);
  const reply = connection.request(wire.listQueues, new Uint8Array(0));
  await turn();
  t.mock.timers.tick(500);
  await assert.rejects(reply, /silent for 400 ms/);
});

test("a request has a deadline, unless it is a move or the broker has paused the client", async (t) => {
  const advance = pauseClock(t);
  const { connection: fila } = await openFila();
  const { connection: fire } = await openFire();
  const passMinutes = async (minutes, flow) => {
    for (let step = 0; step < 4 * minutes; step++) {
      fire.receiveBytes(frame("firemq", flow));
      await advance(15_000);
    }
  };
  const replies = [fila.request(wire.moveQueueLeader, new Uint8Array(0)), fire.request(Op.get, {})];
  await passMinutes(3, "flow on");
  assert.equal(fila.error ?? fire.error, undefined);
  replies.push(fila.request(wire.listQueues, new Uint8Array(0)));
  const expected = { message: /no reply in 60000 ms/, outcomeUnknown: true };
  const failures = replies.map((reply) => assert.rejects(reply, expected));
  await Promise.all([...failures, passMinutes(1.25, "flow off")]);
});

test("a peer that does not read gets no pongs", async () => {
  const { connection, socket } = await openFila();
  for (socket.buffered of [0, 2 ** 23]) connection.receiveBytes(frame("fila", "server ping"));
  await turn();
  assert.deepEqual(
    socket.sent.map(([op]) => op),
    [wire.Op.handshake, wire.Op.pong],
  );
});

test("publishing stops at the in-flight limit and during a pause", async () => {
  const { connection, socket } = await openFire();
  const publish = (size) =>
    new Promise((resolve, reject) => {
      connection.publish({
        header: {},
        body: new Uint8Array(size),
        confirm: true,
        resolve,
        reject,
      });
    });
  await assert.rejects(publish(2 ** 24), RangeError);
  const confirms = [publish(1), publish(1)];
  assert.equal(connection.writable, false);
  connection.receiveBytes(frame("firemq", "confirm"));
  await Promise.all(confirms);
  assert.deepEqual(
    socket.sent.slice(1).map((sent) => readFrame(sent).header.uint("seq")),
    [1, 2],
  );
  connection.receiveBytes(frame("firemq", "flow on"));
  assert.equal(connection.writable, false);
  connection.receiveBytes(frame("firemq", "flow off"));
  assert.equal(connection.writable, true);
  connection.destroy();
});

test("an error that answers no request is reported, and the connection stays open", async () => {
  const { connection, errors } = await openFire();
  connection.receiveBytes(frame("firemq", "error of a request"));
  assert.deepEqual([errors, connection.error], [[404], undefined]);
  connection.destroy();
});

const LISTENING = {
  async fila() {
    const { connection } = await openFila();
    const calls = [1, 2, 3, 4].map(() => connection.consume({ queue: "q" }, noop, noop));
    return { connection, calls: Promise.allSettled(calls) };
  },
  async firemq() {
    const { connection } = await openFire();
    connection.listeners.set(1, { deliver: (each) => new Delivery(each), cancelled() {} });
    return {
      connection,
      calls: Promise.allSettled([1, 2].map(() => connection.request(Op.get, {}))),
    };
  },
};

for (const [protocol, open] of Object.entries(LISTENING)) {
  test(`${protocol}: a damaged frame never throws, and requests fail with typed errors`, async () => {
    let peer = await open();
    const end = async () => {
      peer.connection.destroy();
      for (const { reason } of await peer.calls) assert.ok(!reason || reason instanceof TandaError);
    };
    for (const vector of FRAMES[protocol]) {
      if (!/^(deliver|error|confirm|cancelled|ConsumeOk)/i.test(vector.op ?? vector.opcode))
        continue;
      for (const damaged of mutations(unhex(vector.frame).subarray(4))) {
        peer.connection.receiveFrame(damaged);
        if (!peer.connection.error) continue;
        assert.ok(peer.connection.error instanceof TandaError);
        await end();
        peer = await open();
      }
    }
    await end();
  });
}

test("a client whose timers are throttled pings when a frame arrives", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setInterval"] });
  const { connection, socket } = await openFire();
  const pingsAfter = async (ms) => {
    now += ms;
    for (const _ of [1, 2]) connection.receiveBytes(frame("firemq", "flow on"));
    await turn();
    return socket.sent.filter((it) => readFrame(it).op === Op.ping).length;
  };
  assert.equal(await pingsAfter(1), 0);
  assert.equal(await pingsAfter(connection.heartbeatMs), 1);
  assert.equal(await pingsAfter(1), 1);
});
