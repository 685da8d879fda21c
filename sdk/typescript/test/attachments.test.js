// What a worker adds to its acks and renewals.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob, Jobs } from "tanda-client";
import { Endpoint } from "../dist/esm/jobs/endpoint.js";
import { ManagementError } from "../dist/esm/management/errors.js";
import { Broker } from "./fila-broker.js";
import { pauseClock, until } from "./support.js";

const job = defineJob("job", { queue: "q" });
const TRACKED = { "tanda-track": "k" };
const SETTINGS = { has_reports: true, has_idempotency_keys: true, batch_header: "batch" };
const NAME_BYTES = 20;

/** `routes` answers the requests for a continuation. */
async function start(t, headers, handler, { count = 1, routes } = {}) {
  const broker = new Broker(Array(count).fill("{}"));
  Object.assign(broker, { resumes: true, headers: { "tanda-job": "job", ...headers } });
  const client = await broker.connect(t);
  t.mock.method(Endpoint.prototype, "connect", async () => client);
  t.mock.method(Endpoint.prototype, "request", async (method, path) =>
    path.endsWith("job-settings")
      ? SETTINGS
      : routes(`${method} ${/continuation[^?]*/.exec(path)}`),
  );
  const jobs = new Jobs({ url: "http://127.0.0.1:1", log: false });
  jobs.start([job.handle(handler)], { concurrency: count });
  return broker;
}

/** Returns what follows the name in each request for one delivery, as `KIND TEXT`. */
function attachments({ trailers }, call) {
  return trailers
    .filter((it) => it.startsWith(`${call} `))
    .map((it) => Buffer.from(it.split(" ")[1], "hex").subarray(NAME_BYTES))
    .map((it) => (it.length === 0 ? "" : `${it[0]} ${it.subarray(5, 5 + it.readUInt32BE(1))}`));
}

test("only the ack of a tracked job has its result", async (t) => {
  for (const [headers, value, expected] of [
    [{}, 1, /^$/],
    [TRACKED, { a: "é" }, /^1 {"a":"é"}$/],
    [TRACKED, undefined, /^1 null$/],
    [TRACKED, Number.NaN, /^2 the result cannot be encoded/],
  ]) {
    const broker = await start(t, headers, () => value);
    await until(() => broker.settled.length > 0);
    assert.match(attachments(broker, "ack")[0], expected);
  }
});

test("large results do not share a request", async (t) => {
  const broker = await start(t, TRACKED, () => "x".repeat(40_000), { count: 3 });
  await until(() => broker.settled.length === 3);
  assert.equal(attachments(broker, "ack").length, 3);
});

test("an ack that is repeated after a reconnect keeps its result", async (t) => {
  const advance = pauseClock(t);
  const finish = Promise.withResolvers();
  const broker = await start(t, TRACKED, () => finish.promise);
  await until(() => broker.ids.length > 0);
  await advance();
  broker.isDeaf = true;
  finish.resolve(7);
  await advance();
  broker.takeDown();
  Object.assign(broker, { isDeaf: false, isUp: true });
  await advance(10, 10);
  assert.deepEqual(attachments(broker, "ack"), ["1 7"]);
});

test("progress is sent at once, then ten times a second, and after a reconnect", async (t) => {
  const advance = pauseClock(t);
  const started = Promise.withResolvers();
  const broker = await start(t, TRACKED, (_, run) => new Promise(() => started.resolve(run)));
  const run = await started.promise;
  const sent = () => attachments(broker, "extendLease");
  for (const value of [1, 2, 3]) run.progress(value);
  await advance(99);
  assert.deepEqual(sent(), ["1 1"]);
  await advance(1, 1000);
  assert.deepEqual(sent(), ["1 1", "1 3"]);
  broker.takeDown();
  broker.isUp = true;
  await advance(10, 50, 50);
  assert.deepEqual(sent(), ["1 1", "1 3", "1 3"]);
  await advance(5000);
  assert.deepEqual(sent(), ["1 1", "1 3", "1 3", "1 3"]);
});

test("the progress of an untracked job sends nothing", async (t) => {
  const broker = await start(t, {}, (_, run) => run.progress(1));
  await until(() => broker.settled.length > 0);
  assert.deepEqual(attachments(broker, "extendLease"), []);
});

test("a parent is settled by the outcome of its continuation", async (t) => {
  const refuse = (status, code) => () => Promise.reject(new ManagementError(status, code, ""));
  const [open, closed] = [false, true].map((closed) => () => ({ batch: "b", closed }));
  const [get, link, close] = ["GET continuation", "POST continuation", "POST continuation/close"];
  const continued = { ...TRACKED, "tanda-continued": "1" };
  for (const [headers, answer, steps, settled] of [
    [TRACKED, open, ["run", link, close], /^ack/],
    [TRACKED, closed, ["run", link], /^ack/],
    [continued, open, [get, "run", link, close], /^ack/],
    [continued, closed, [get], /^ack/],
    [{}, refuse(503, "no_leader"), ["run", link], /^nack {}: no_leader/],
    [{}, refuse(409, "continuation_conflict"), ["run", link], /^nack {}: tanda:reject:/],
    [{}, refuse(400, "bad_request"), ["run", link], /^nack {}: tanda:reject:/],
  ]) {
    const seen = [];
    const routes = (request) => seen.push(request) && answer();
    const handler = (_, run) =>
      seen.push("run") && run.continueWith([job.entry({})], job.entry({}));
    const broker = await start(t, headers, handler, { routes });
    await until(() => broker.settled.length > 0);
    assert.deepEqual(seen, steps);
    assert.match(broker.settled[0], settled);
    assert.equal(attachments(broker, "ack").join(), "");
    const keys = broker.enqueued.map((it) => [it.idempotencyKey, it.headers["tanda-track"]]);
    assert.deepEqual(keys, steps.includes(close) ? [["b:0", "b:0"]] : []);
  }
});

test("a broker without reports gets no job that depends on them", async (t) => {
  const broker = new Broker();
  const client = await broker.connect(t);
  t.mock.method(Endpoint.prototype, "connect", async () => client);
  t.mock.method(Endpoint.prototype, "request", async () => ({ ...SETTINGS, has_reports: false }));
  const jobs = new Jobs({ url: "http://127.0.0.1:1" });
  const guarded = defineJob("guarded", { queue: "q", onDeadLetter: job });
  await assert.rejects(jobs.send(guarded, {}), /upgrade it.*finalize/);
  await assert.rejects(jobs.sendBatch(job, "b", [{}], { final: { job, args: {} } }), /finalize/);
  assert.equal(broker.enqueued.length, 0);
  await jobs.send(job, {}, { track: true });
  assert.equal(broker.enqueued.length, 1);
});
