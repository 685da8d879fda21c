import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { defineJob, Jobs } from "tanda-client";
import { hostHeader } from "../dist/esm/fila/upgrade.js";
import { until } from "./support.js";

const job = defineJob("job");

/** Starts a server that refuses each request, as a broker or a proxy may. */
async function refusing(t, status, type, body) {
  const requests = [];
  const server = createServer((request, response) => {
    requests.push([request.url, request.headers.authorization]);
    response.writeHead(status, { "content-type": type }).flushHeaders();
    setImmediate(() => response.end(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return { host: `127.0.0.1:${server.address().port}`, requests };
}

test("the upgrade has the prefix, the virtual host and the decoded login", async (t) => {
  const body = '{"error":{"code":"tls_required","message":"no"}}';
  const { host, requests } = await refusing(t, 403, "application/json", body);
  const jobs = new Jobs({ url: `http://a%40b:p%2Fw@${host}/mq/`, vhost: "/" });
  await assert.rejects(jobs.send(job, {}), { code: "tls_required", message: /address/ });
  assert.deepEqual(requests, [["/mq/api/tanda/upgrade?vhost=%2F", `Basic ${btoa("a@b:p/w")}`]]);
});

test("a worker waits while a proxy answers 502, and can stop meanwhile", async (t) => {
  const { host, requests } = await refusing(t, 502, "text/html", "<h1>Bad Gateway</h1>");
  const lines = [];
  const jobs = new Jobs({ url: `http://${host}`, log: (line) => lines.push(line) });
  const worker = jobs.start([job.handle(() => {})]);
  await until(() => requests.length === 2);
  assert.match(lines[0], /^waiting for the broker: .* answered 502/);
  await jobs.close();
  await worker.done;
  await assert.rejects(jobs.send(job, {}), { name: "ClosedError" });
});

for (const status of [400, 403, 426]) {
  test(`a proxy's ${status} names WebSocket and the option addresses`, async (t) => {
    const { host } = await refusing(t, status, "text/plain", "");
    const sent = new Jobs({ url: `http://${host}` }).send(job, {});
    await assert.rejects(sent, { message: /only WebSocket.*option addresses/ });
  });
}

test("the upgrade omits only the default port of its scheme", () => {
  const hosts = (secure) => ["a:80", "[::1]:443", "a:8080"].map((it) => hostHeader(it, secure));
  assert.deepEqual(hosts(false), ["a", "[::1]:443", "a:8080"]);
  assert.deepEqual(hosts(true), ["a:80", "[::1]", "a:8080"]);
});
