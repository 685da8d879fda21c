import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { defineJob, Jobs, Management } from "tanda-client";
import { ConnectionError } from "../dist/esm/core/errors.js";
import { Broker as Backend } from "../dist/esm/jobs/broker.js";
import { Endpoint } from "../dist/esm/jobs/endpoint.js";
import { Hosts } from "../dist/esm/jobs/hosts.js";
import { ManagementError } from "../dist/esm/management/errors.js";
import { Broker } from "./fila-broker.js";
import { pauseClock } from "./support.js";

const SETTINGS = { has_idempotency_keys: true };
const MESSAGE = { queue: "q", payload: "{}", headers: {}, idempotencyKey: "k" };

const ok = async () => "ok";
const silence = () => new Promise(() => {});
const refuse =
  (status, code = "") =>
  () =>
    Promise.reject(new ManagementError(status, code, `${status}`));

/** Returns hosts that answer with the given functions, and a log of their requests. */
function hostsOf(...answers) {
  const log = [];
  const clients = answers.map((answer, index) => ({
    request(method) {
      log.push(`${method} ${index}`);
      return answer();
    },
  }));
  return { log, hosts: new Hosts(clients) };
}

/** Returns a backend with the scripted broker, whose HTTP requests take `answers` in turn. */
async function backend(t, answers, options) {
  const advance = pauseClock(t);
  const broker = new Broker();
  const client = await broker.connect(t, options);
  t.mock.method(Endpoint.prototype, "connect", async () => client);
  const { mock } = t.mock.method(Endpoint.prototype, "request", async () => answers.shift()());
  const jobs = new Backend({ url: "http://127.0.0.1:1", ...options });
  return { advance, broker, jobs, requests: mock };
}

async function listen(t, listener) {
  const server = createServer(listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

test("a batch connects first, and starts no further window after a failure", async (t) => {
  const events = [];
  t.mock.method(Endpoint.prototype, "connect", async () => events.push("connect"));
  t.mock.method(Endpoint.prototype, "request", async () => ({ batch_header: "batch" }));
  const send = async () => assert.fail(`refused after ${events.push("send")} events`);
  const jobs = new Jobs({ url: "http://127.0.0.1:1", middleware: [{ send }] });
  const items = Array.from({ length: 1000 }, () => ({}));
  await assert.rejects(jobs.sendBatch(defineJob("a"), "doc", items), /refused after 2 events/);
  assert.deepEqual(events, ["connect", ...Array(256).fill("send")]);
});

for (const status of [502, 504]) {
  test(`${status} is retryable, with an unknown outcome except for GET`, async (t) => {
    const management = new Management(await listen(t, (_, it) => it.writeHead(status).end()));
    await assert.rejects(management.show("q", "a"), { retryable: true, outcomeUnknown: false });
    await assert.rejects(management.ensureQueue("q"), { retryable: true, outcomeUnknown: true });
  });
}

test("a first send outlasts a 502 to its upgrade", async (t) => {
  const statuses = [502, 401];
  const url = await listen(t, (_, response) => response.writeHead(statuses.shift()).end());
  await assert.rejects(new Jobs({ url }).send(defineJob("job"), {}), { status: 401 });
});

for (const close of ["destroy", "resetAndDestroy"]) {
  test(`a first send outlasts the peer's ${close} before an answer to its upgrade`, async (t) => {
    const answers = [(it) => it.socket[close](), (it) => it.writeHead(401).end()];
    const url = await listen(t, (_, response) => answers.shift()(response));
    await assert.rejects(new Jobs({ url }).send(defineJob("job"), {}), { status: 401 });
  });
}

test("a send outlasts a 502 to its settings and to the creation of its queue", async (t) => {
  const missing = refuse(404, "queue_not_found");
  const answers = [refuse(502), missing, refuse(504), () => ({}), () => SETTINGS];
  const { advance, jobs } = await backend(t, answers);
  await Promise.all([jobs.send(MESSAGE), advance(100, 100, 100)]);
});

for (const [step, answers] of Object.entries({
  settings: [silence],
  creation: [refuse(502), refuse(404, "queue_not_found"), silence],
})) {
  test(`waitMs limits a send whose request for the ${step} gets no answer`, async (t) => {
    const { advance, jobs } = await backend(t, answers, { waitMs: 500 });
    const expected = { name: "ConnectionError", message: /500 ms/, outcomeUnknown: false };
    await Promise.all([assert.rejects(jobs.send(MESSAGE), expected), advance(100, 400)]);
  });
}

test("the settings and a reconnect share one waitMs", async (t) => {
  const slow = () => new Promise((resolve) => setTimeout(resolve, 400, SETTINGS));
  const { advance, broker, jobs } = await backend(t, [slow], { waitMs: 500 });
  broker.takeDown();
  const errors = [];
  jobs.send(MESSAGE).catch((error) => errors.push([error.name, error.outcomeUnknown]));
  await advance(400, 100);
  assert.deepEqual(errors, [["ConnectionError", false]]);
});

test("a send does not wait after a refused certificate", async (t) => {
  const error = new ConnectionError("bad certificate", { retryable: false });
  const { advance, jobs } = await backend(t, [() => Promise.reject(error)]);
  await Promise.all([assert.rejects(jobs.send(MESSAGE), error), advance(50)]);
});

test("a waitMs of 0 still allows the first send", async (t) => {
  const slow = () => new Promise((resolve) => setTimeout(resolve, 50, SETTINGS));
  const { advance, jobs } = await backend(t, [slow], { waitMs: 0 });
  await Promise.all([jobs.send(MESSAGE), advance(10, 40)]);
});

test("sends use old settings while one request refreshes them", async (t) => {
  const { advance, jobs, requests } = await backend(t, [() => SETTINGS, silence]);
  await jobs.send(MESSAGE);
  await advance(60_000);
  await Promise.all([jobs.send(MESSAGE), jobs.send(MESSAGE)]);
  assert.equal(requests.callCount(), 2);
});

test("a GET overlaps a silent host, passes a 502, and then starts at the working host", async (t) => {
  const advance = pauseClock(t);
  const { log, hosts } = hostsOf(silence, refuse(502), ok);
  assert.equal((await Promise.all([hosts.request("GET", "/"), advance(1000)]))[0], "ok");
  await hosts.request("POST", "/");
  assert.deepEqual(log, ["GET 0", "GET 1", "GET 2", "POST 2"]);
});

test("a GET to a single host is overlapped a few times, and its failure is not repeated", async (t) => {
  const advance = pauseClock(t);
  const [silent, failing] = [hostsOf(silence), hostsOf(refuse(502))];
  void silent.hosts.request("GET", "/");
  await assert.rejects(failing.hosts.request("GET", "/"), { status: 502 });
  await advance(...Array(8).fill(1000));
  assert.deepEqual([silent.log, failing.log], [Array(5).fill("GET 0"), ["GET 0"]]);
});

test("while a host is silent, a GET is repeated at the hosts that have failed", async (t) => {
  const advance = pauseClock(t);
  const electing = refuse(503, "no_leader");
  const answers = [electing, ok];
  const { log, hosts } = hostsOf(silence, electing, () => answers.shift()());
  const response = hosts.request("GET", "/");
  await advance(1000, 1000, 1000);
  assert.deepEqual(log, ["GET 0", "GET 1", "GET 2", "GET 1", "GET 2"]);
  assert.equal(await response, "ok");
});

test("a POST goes only to a host that has answered lately, and is not overlapped", async (t) => {
  const advance = pauseClock(t);
  const answers = [ok, silence];
  const { log, hosts } = hostsOf(silence, () => answers.shift()());
  void hosts.request("POST", "/");
  await advance(1000, 1000, 1000);
  assert.deepEqual(log, ["GET 0", "GET 1", "POST 1"]);
});

test("requests start with the host of the Fila connection", async () => {
  const { log, hosts } = hostsOf(silence, ok);
  hosts.prefer(1);
  await hosts.request("POST", "/");
  assert.deepEqual(log, ["POST 1"]);
});
