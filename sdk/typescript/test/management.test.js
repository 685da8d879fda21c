import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { promisify } from "node:util";
import { Management } from "tanda-client";

/** Answers requests in turn, each with a JSON value or by a function. */
async function serve(t, answers, options) {
  const requests = [];
  const server = createServer(async (request, response) => {
    requests.push(`${request.method} ${request.url} ${await text(request).catch(String)}`.trim());
    const answer = answers.shift();
    if (typeof answer === "function") answer(response);
    else response.end(JSON.stringify(answer));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const url = `http://127.0.0.1:${server.address().port}/mq/`;
  return { url, requests, management: new Management(url, { vhost: "/", ...options }) };
}

test("invalid arguments send nothing", async (t) => {
  const { requests, management } = await serve(t, []);
  for (const name of ["", ".", "..", "\ud800", undefined]) {
    await assert.rejects(management.cancel("q", name), TypeError);
    await assert.rejects(management.pause(name), TypeError);
  }
  for (const value of [undefined, null]) {
    const scope = { fairnessKey: value };
    await assert.rejects(management.pause("q", scope), TypeError);
    await assert.rejects(management.resume("q", scope), TypeError);
    await assert.rejects(management.limitKey("q", value, { limit: 1 }), TypeError);
    await assert.rejects(management.purge("q", scope), /no option fairnessKey/);
    await assert.rejects(management.remove("q", { ...scope, state: "ready" }), TypeError);
    await assert.rejects(management.remove("q", { state: "ready" }, { count: value }), TypeError);
  }
  const misspelt = { final: { queue: "f" } };
  await assert.rejects(management.closeJobBatch("q", "b", misspelt), /no option final/);
  await assert.rejects(management.sendJobBatch({}, "q", "b", [], misspelt), /no option final/);
  await assert.rejects(management.pause("q", { durationMs: NaN }), RangeError);
  await assert.rejects(management.ensureQueue("q", { "max-length": NaN }), RangeError);
  for (const options of [{ tls: {} }, { password: "p" }, { apiKey: "k", username: "u" }]) {
    await assert.rejects(serve(t, [], options), TypeError);
  }
  assert.deepEqual(requests, []);
});

test("a message's fields are converted, and its headers are not", async (t) => {
  const headers = { due_at_ms: "1" };
  const message = { payload: "/w==", payload_encoding: "base64", due_at_ms: 3, headers };
  const history = { since_ms: 1, events: [{ at_ms: 2 }] };
  const { requests, management } = await serve(t, [{ id: "i", queue: "q", message, history }]);
  assert.deepEqual(await management.show("q", "a/?"), {
    id: "i",
    queue: "q",
    message: { payload: Buffer.of(255), dueAt: 3, headers },
    history: { since: 1, events: [{ at: 2 }] },
  });
  assert.deepEqual(requests, ["GET /mq/api/tanda/vhosts/%2F/queues/q/messages/a%2F%3F?by=id"]);
});

test("a removal sends misspelt fields, and reports its progress when it fails", async (t) => {
  const running = { id: "1", state: "running" };
  const drop = (it) => it.destroy();
  const answers = [running, { state: "failed", removed: 7 }, running, drop, drop];
  const { requests, management } = await serve(t, answers);
  const remove = () => management.remove("q", { fairnessKey: "", stat: "ready" }, { dry: true });
  await assert.rejects(remove(), { code: "removal_failed", message: /after 7 messages/ });
  assert.match(
    requests[0],
    /{"dry":true,"force":false,"forget_key":false,"filter":{"fairness_key":"","stat":"ready"}}$/,
  );
  await assert.rejects(remove(), { name: "ConnectionError", outcomeUnknown: true });
});

test("a server that is not a working broker causes an error", async (t) => {
  const cut = (it) => it.write("{", () => it.destroy());
  for (const [answer, error, options] of [
    [(it) => it.end("<html>"), { status: 200, code: "" }],
    [(it) => it.writeHead(307, { location: "/" }).end(), { status: 307 }],
    [(it) => it.end(Buffer.alloc(2 ** 24 + 1)), { name: "ProtocolError" }],
    [cut, { name: "ConnectionError", outcomeUnknown: true }],
    [() => {}, /did not answer within 20 ms/, { timeoutMs: 20 }],
  ]) {
    const { management } = await serve(t, [answer], options);
    await assert.rejects(management.pause("q"), error);
  }
});

test("a signal aborts a request", async (t) => {
  const controller = new AbortController();
  const { management } = await serve(t, [() => controller.abort(new Error("enough"))]);
  await assert.rejects(management.pause("q", { signal: controller.signal }), /enough/);
});

test("a key may be a number, as in a send", async (t) => {
  const { requests, management } = await serve(t, [
    {},
    {},
    { state: "done" },
    { history: { events: [] } },
  ]);
  await management.pause("q", { fairnessKey: 0 });
  await management.limitKey("q", 0n, { limit: 1 });
  await management.remove("q", { fairnessKey: 0 });
  await management.cancel("q", 0, { by: "idempotency_key" });
  assert.match(requests.pop(), /messages\/0\?/);
  for (const request of requests) assert.match(request, /"fairness_key":"0"/);
});

test("ensureQueue accepts a replaced value, and applies it only with update", async (t) => {
  const exists = (it) => it.writeHead(409).end('{"error":{"code":"queue_exists"}}');
  const settings = {
    "ordering-key": {
      value: ["header:c"],
      source: "queue",
      replaced: [["header:a"], ["header:b"]],
    },
    "priority-header": { value: null, replaced: ["tanda-priority"] },
    "ttl-header": { value: "tanda-ttl-ms", source: "queue" },
  };
  const changes = async (key, options) => {
    const { requests, management } = await serve(t, [exists, { settings }, {}]);
    await management.ensureQueue("q", { "ordering-key": [`header:${key}`] }, options);
    return requests.slice(2).join();
  };
  for (const key of "abc") assert.equal(await changes(key), "");
  await assert.rejects(changes("d"), { code: "settings_differ" });
  assert.match(await changes("a", { update: true }), /^PATCH .*"ordering-key":\["header:a"\]/);
});

test("setSchedule converts common values", async (t) => {
  const answer = { message: { payload: "" } };
  const { requests, management } = await serve(t, [answer, answer]);
  const message = { json: { a: 1 }, fairnessKey: 7n, headers: { taskName: "a" } };
  await management.setSchedule("q", 7, { cron: "@daily", timeZone: undefined, message });
  await management.setSchedule("q", "a", { everyMs: 1000, message: { payload: "é" } });
  await assert.rejects(management.setSchedule("q", "a", { message: { payload: {} } }), TypeError);
  await assert.rejects(management.schedules("q", { fairnessKey: undefined }), TypeError);
  assert.match(requests[0], /^PUT \S+\/schedules\/7 /);
  assert.deepEqual(
    requests.map((it) => JSON.parse(it.slice(it.indexOf("{")))),
    [
      {
        cron: "@daily",
        message: {
          fairness_key: "7",
          headers: { taskName: "a" },
          payload: '{"a":1}',
          content_type: "application/json",
        },
      },
      { every_ms: 1000, message: { payload: "w6k=", payload_encoding: "base64" } },
    ],
  );
});

// Only Deno has applied the proxy, so run this with RUNTIME=deno after a change of the HTTP agent.
test("a request and its key bypass the environment's proxy", async (t) => {
  const broker = await serve(t, [{ purged: 0 }]);
  const proxy = await serve(t, [{ purged: 0 }]);
  const client = new URL("../dist/esm/management/client.js", import.meta.url);
  const program = `import("${client}").then(({ Management }) =>
    new Management("${broker.url}", { apiKey: "key" }).purge("q"))`;
  const { RUNTIME = process.execPath } = process.env;
  const { origin } = new URL(proxy.url);
  const variables = { NODE_USE_ENV_PROXY: "1", http_proxy: origin, HTTP_PROXY: origin };
  const env = { PATH: process.env.PATH, DENO_NO_UPDATE_CHECK: "1", ...variables };
  await promisify(execFile)(RUNTIME, [RUNTIME.endsWith("deno") ? "eval" : "-e", program], { env });
  assert.deepEqual([broker.requests.length, proxy.requests], [1, []]);
});
