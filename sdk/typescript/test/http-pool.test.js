import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { promisify } from "node:util";
import { Jobs, Management } from "tanda-client";
import { pauseClock, until } from "./support.js";

const CONNECTIONS_MAX = 8;

const ok = (response) => response.end('{"removals":[]}');
const read = (management, queue = "q") => management.removals(queue);
const change = (management, queue = "q", options = {}) => management.purge(queue, options);
const times = (length, call) => Array.from({ length }, (_, index) => call(index));

/** Starts a server that never closes an idle connection itself. Tests may replace `answer`. */
async function serve(t, answer = ok) {
  const peer = { answer, sockets: [], requests: [] };
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    peer.requests.push(`${request.method} ${/queues\/(\w+)/.exec(request.url)?.[1]}`);
    peer.answer(response);
  });
  server.on("connection", (socket) => peer.sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const host = `127.0.0.1:${server.address().port}`;
  return Object.assign(peer, { host, url: `http://${host}` });
}

/** Starts a server that holds its responses until `release`. */
async function holding(t) {
  const held = [];
  const peer = await serve(t, (response) => held.push(response));
  function release() {
    peer.answer = ok;
    for (const response of held) ok(response);
  }
  return Object.assign(peer, { held, release });
}

for (const [kind, call] of Object.entries({ reads: read, changes: change })) {
  test(`a burst of ${kind} shares a few connections`, async (t) => {
    pauseClock(t);
    const peer = await serve(t);
    const { management } = new Jobs({ url: peer.url });
    await Promise.all(times(1000, () => call(management)));
    assert.deepEqual([peer.requests.length, peer.sockets.length], [1000, CONNECTIONS_MAX]);
  });
}

for (const close of ["destroy", "resetAndDestroy"]) {
  test(`a change replaces a connection that was idle at the peer's ${close}`, async (t) => {
    const peer = await serve(t);
    const management = new Management(peer.url);
    await Promise.all(times(CONNECTIONS_MAX, () => read(management)));
    for (const socket of peer.sockets) socket[close]();
    await change(management);
    assert.deepEqual(peer.requests.slice(CONNECTIONS_MAX), ["POST q"]);
  });
}

test("a waiting change replaces a connection that was closed behind a response", async (t) => {
  const peer = await serve(t, (response) => {
    const { socket } = response;
    ok(response).once("finish", () => socket.destroy());
  });
  const management = new Management(peer.url);
  await Promise.all(times(50, () => change(management)));
  assert.equal(peer.requests.length, 50);
});

test("only a read is repeated after a reused connection has lost it", async (t) => {
  const peer = await serve(t);
  const management = new Management(peer.url);
  const loseNext = () => {
    peer.answer = (response) => {
      peer.answer = ok;
      response.destroy();
    };
  };
  await read(management, "first");
  loseNext();
  await read(management);
  loseNext();
  await assert.rejects(change(management), { name: "ConnectionError", outcomeUnknown: true });
  assert.deepEqual(peer.requests, ["GET first", "GET q", "GET q", "POST q"]);
});

test("a call that ends while it waits has no effect", async (t) => {
  const advance = pauseClock(t);
  const peer = await holding(t);
  const management = new Management(peer.url, { timeoutMs: 500 });
  const sent = times(CONNECTIONS_MAX, () => change(management, "sent"));
  const stop = new AbortController();
  const ended = Promise.all([
    ...sent.map((it) => assert.rejects(it, { message: /did not answer/, outcomeUnknown: true })),
    assert.rejects(change(management), { message: /500 ms/, outcomeUnknown: false }),
    assert.rejects(change(management, "q", { signal: stop.signal }), /enough/),
  ]);
  await until(() => peer.held.length === CONNECTIONS_MAX);
  stop.abort(new Error("enough"));
  await advance(500);
  await ended;
  peer.release();
  await change(management, "later");
  assert.deepEqual(peer.requests.slice(CONNECTIONS_MAX), ["POST later"]);
});

test("a read is not repeated while it waits for a host that answers", async (t) => {
  const advance = pauseClock(t);
  const [busy, other] = [await holding(t), await serve(t)];
  const { management } = new Jobs({ url: `${busy.url},${other.host}` });
  const first = read(management);
  await until(() => busy.held.length === 1);
  ok(busy.held.pop());
  await first;
  const changes = times(CONNECTIONS_MAX, () => change(management));
  await until(() => busy.held.length === CONNECTIONS_MAX);
  const waiting = read(management, "waiting");
  await advance(1000);
  busy.release();
  await Promise.all([...changes, waiting]);
  assert.deepEqual([busy.requests.at(-1), other.sockets.length], ["GET waiting", 0]);
});

test("reads that wait for a silent host go to the next one", async (t) => {
  const advance = pauseClock(t);
  const [silent, other] = [await holding(t), await serve(t)];
  const { management } = new Jobs({ url: `${silent.url},${other.host}` });
  const reads = times(100, () => read(management));
  await until(() => silent.held.length === CONNECTIONS_MAX);
  await advance(1000);
  await Promise.all(reads);
  assert.equal(other.requests.length, 100);
});

test("an idle connection closes by itself", async (t) => {
  const peer = await serve(t);
  await read(new Management(peer.url));
  await until(() => peer.sockets[0].destroyed);
});

test("an idle connection does not keep the process alive", async (t) => {
  const { url } = await serve(t);
  const program = `new (require("tanda-client").Management)("${url}").purge("q")
    .then(() => console.log(process.getActiveResourcesInfo()))`;
  const options = { cwd: import.meta.dirname };
  const { stdout: active } = await promisify(execFile)(process.execPath, ["-e", program], options);
  assert.match(active, /^\[/);
  assert.doesNotMatch(active, /TCP|Timeout/);
});

test("a client closes its idle connections at once, and the others after their calls", async (t) => {
  const peer = await holding(t);
  const jobs = new Jobs({ url: peer.url });
  const sockets = [];
  const onSocket = ({ socket }) => sockets.push(socket);
  subscribe("net.client.socket", onSocket);
  t.after(() => unsubscribe("net.client.socket", onSocket));
  const calls = times(2, () => change(jobs.management));
  await until(() => peer.held.length === 2);
  ok(peer.held.pop());
  await Promise.race(calls);
  const open = () => sockets.filter((it) => !it.destroyed).length;
  assert.equal(open(), 2);
  await jobs.close();
  assert.equal(open(), 1);
  peer.release();
  await Promise.all(calls);
  assert.equal(open(), 0);
});
