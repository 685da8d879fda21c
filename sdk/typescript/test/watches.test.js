// The connection for watches, against a scripted HTTP listener.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { promisify } from "node:util";
import { ClosedError, defineJob, Jobs, NoResultError } from "tanda-client";
import { until } from "./support.js";

const handle = defineJob("job").handleOf({ idempotencyKey: "k" });
const WAIT = { timeoutMs: 600_000 };
const RUNNING = '"report":{"state":"running","progress":1,"result":null}';
const COMPLETED = '"report":{"state":"completed","result":9007199254740993}';
const refusal = (status, code) => [status, { error: { code } }];

/** `onLine` answers a watch. Without it, `onRequest` also answers the upgrade. */
async function listen(t, { onLine, onRequest }, options = {}) {
  const peer = { upgrades: [], sockets: [], lines: [] };
  const server = createServer((request, response) => {
    const [status, body] = onRequest(request);
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  });
  const onUpgrade = (request, socket) => {
    peer.upgrades.push(request);
    peer.sockets.push(socket);
    socket.write("HTTP/1.1 101 Switching Protocols\r\n\r\n");
    const lines = createInterface(socket).on("error", () => {});
    lines.on("line", (text) => {
      const line = JSON.parse(text);
      peer.lines.push(line);
      if (line.handle) onLine((fields) => socket.write(`\n{"id":${line.id},${fields}}\n`), peer);
    });
  };
  if (onLine) server.on("upgrade", onUpgrade);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${server.address().port}/prefix`;
  const jobs = new Jobs({ url, ...options });
  t.after(async () => {
    await jobs.close();
    for (const socket of peer.sockets) socket.destroy();
    server.close();
  });
  return { jobs, peer, url };
}

test("all watches share one connection with the client's login, and keep integers", async (t) => {
  const onLine = (send) => send(COMPLETED);
  const { jobs, peer } = await listen(t, { onLine }, { apiKey: "secret", vhost: "a/b" });
  const read = () => jobs.result(handle, WAIT);
  const results = [...(await Promise.all([read(), read()])), await read()];
  assert.deepEqual(results, Array(3).fill(9007199254740993n));
  assert.deepEqual(
    peer.upgrades.map(({ url, headers }) => [url, headers.upgrade, headers.authorization]),
    [["/prefix/api/tanda/vhosts/a%2Fb/reports", "tanda-reports", "Bearer secret"]],
  );
});

test("a watch continues after a reconnect and a refusal, and repeats no report", async (t) => {
  const steps = [
    (send) => send(RUNNING),
    (send) => send('"status":503,"error":{"code":"no_leader"}'),
    (send) => send(RUNNING),
  ];
  const { jobs, peer } = await listen(t, { onLine: (send) => steps.shift()(send) });
  const reports = jobs.watch(handle);
  assert.deepEqual((await reports.next()).value, { state: "running", progress: 1 });
  peer.sockets[0].destroy();
  const rest = Array.fromAsync(reports);
  await until(() => steps.length === 0);
  peer.sockets[1].write(`{"id":${peer.lines.at(-1).id},"report":{"state":"cancelled"}}\n`);
  assert.deepEqual(await rest, [{ state: "cancelled" }]);
});

test("a silent connection is replaced", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const onLine = (send, { sockets }) => sockets.length > 1 && send(COMPLETED);
  const { jobs, peer } = await listen(t, { onLine });
  const status = jobs.wait(handle, WAIT);
  await until(() => peer.lines.length > 0);
  t.mock.timers.tick(16_000);
  assert.deepEqual(await status, { state: "completed" });
});

test("a reader that leaves ends its watch, and a close ends the others", async (t) => {
  const { jobs, peer } = await listen(t, { onLine: (send) => send(RUNNING) });
  for await (const _ of jobs.watch(handle)) break;
  const closed = assert.rejects(jobs.wait(handle, WAIT), ClosedError);
  await until(() => peer.lines.length === 3);
  assert.deepEqual(peer.lines, [{ id: 1, handle }, { id: 1 }, { id: 2, handle }]);
  await jobs.close();
  await closed;
});

test("a lasting refusal ends a watch", async (t) => {
  const onLine = (send) => send('"status":403,"error":{"code":"forbidden"}');
  const { jobs } = await listen(t, { onLine, onRequest: () => refusal(403, "forbidden") });
  await assert.rejects(jobs.wait(handle, WAIT), { status: 403, code: "forbidden" });
});

test("an idle connection lets the process exit", async (t) => {
  const { url, peer } = await listen(t, { onLine: (send) => setTimeout(send, 50, COMPLETED) });
  // Without these lines, the client would close the silent connection.
  const heartbeat = setInterval(() => peer.sockets[0]?.write("\n"), 1000);
  t.after(() => clearInterval(heartbeat));
  const program = `import { Jobs } from "tanda-client";
    const jobs = new Jobs({ url: "${url}" });
    for await (const { state } of jobs.watch("${handle}")) console.log(state);`;
  const options = { cwd: import.meta.dirname, timeout: 60_000 };
  const child = promisify(execFile)(process.execPath, ["-e", program], options);
  assert.equal((await child).stdout, "completed\n");
});

test("without upgrades, a watch polls the report", async (t) => {
  const states = ["waiting", "waiting", "running", "completed"];
  const onRequest = ({ headers }) =>
    headers.upgrade ? refusal(403, "upgrades_disabled") : [200, { state: states.shift() }];
  const { jobs } = await listen(t, { onRequest });
  const seen = await Array.fromAsync(jobs.watch(handle), (it) => it.state);
  assert.deepEqual(seen, ["waiting", "running", "completed"]);
});

for (const unsupported of [refusal(404, "not_found"), refusal(409, "needs_finalize")]) {
  test(`after ${unsupported[0]}, the calls use the lookup of messages`, async (t) => {
    const message = { id: "m", history: { events: [] }, outcome: { kind: "completed" } };
    const onRequest = ({ url }) => (url.includes("/reports") ? unsupported : [200, message]);
    const { jobs } = await listen(t, { onRequest });
    assert.deepEqual(await jobs.status(handle), { id: "m", state: "completed" });
    assert.deepEqual(await jobs.wait(handle, WAIT), { id: "m", state: "completed" });
    await assert.rejects(jobs.result(handle, WAIT), NoResultError);
    assert.equal(await jobs.cancel(handle), true);
  });
}
