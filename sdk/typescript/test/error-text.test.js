import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { ConnectionError, PermanentError } from "tanda-client";
import { errorText } from "../dist/esm/core/error-text.js";
import { isPermanent } from "../dist/esm/fila/failure.js";
import { Broker } from "./fila-broker.js";
import { until } from "./support.js";

const caused = (message, cause) => new Error(message, { cause });
const group = (...members) => new AggregateError(members);

test("the text has the causes and the members", () => {
  const refused = Object.assign(group(new Error("v6"), new Error("v4")), { code: "ECONNREFUSED" });
  for (const [thrown, text] of [
    [Object.assign(new TypeError("plain"), { code: "E1" }), "plain"],
    [new Error(), ""],
    ["text", "text"],
    [undefined, "undefined"],
    [Symbol("s"), "Symbol(s)"],
    [{ toString: () => "custom" }, "custom"],
    [caused("a", caused("b", "c")), "a: b: c"],
    [caused("a: b", new Error("b")), "a: b"],
    [caused("a", new RangeError()), "a: RangeError"],
    [caused("fetch failed", refused), "fetch failed: ECONNREFUSED: [v6; v4]"],
    [new AggregateError([caused("a", "b"), 1], "both", { cause: "c" }), "both: [a: b; 1]: c"],
    [runInNewContext("new AggregateError([new Error('a')])"), "AggregateError: [Error: a]"],
    [{ code: 7, message: "denied", request: "private" }, "7: denied"],
    [{ status: 503, body: { errors: ["busy"] } }, "{status: 503; body: {errors: [busy]}}"],
    [Object.assign(Object.create(null), { a: 1n }), "{a: 1}"],
    [{ apiKey: "k", body: Buffer.from("private") }, "{apiKey: (hidden); body: 7 bytes}"],
    [caused("a", new URL("https://ada:pw@host/")), "a: https://(hidden)@host/"],
    [{ headers: [["authorization", "x"]] }, "{headers: (hidden)}"],
    [new ConnectionError("failed: (token)", { cause: "eyJ" }), "failed: (token)"],
  ]) {
    assert.equal(errorText(thrown), text);
  }
});

test("cycles, depth and width are bounded", () => {
  const loop = caused("a", new Error("b"));
  loop.cause.cause = loop;
  assert.equal(errorText(loop), "a: b: ...");
  let [deep, wide] = ["end", "end"];
  for (let level = 0; level < 20_000; level++) deep = caused(`level ${level}`, deep);
  for (let level = 0; level < 20; level++) wide = group(...Array(1000).fill(wide));
  for (const thrown of [deep, wide, caused("x".repeat(1e6), "y"), Array(1e9)]) {
    assert.ok(errorText(thrown).length <= 4096);
    assert.equal(isPermanent(thrown), false);
  }
});

test("a worker nacks and logs values that throw when they are read", async (t) => {
  const fail = () => assert.fail("read");
  const getters = Object.fromEntries(
    ["stack", "message", "name", "cause", "errors"].map((name) => [
      name,
      { get: fail, enumerable: true },
    ]),
  );
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  const values = [
    proxy,
    ...[new Error(), group(), {}].map((it) => Object.defineProperties(it, getters)),
  ];
  const lines = [];
  const broker = new Broker(Object.keys(values));
  const client = await broker.connect(t, { log: (line) => lines.push(line) });
  await client.consumer.work("q", (job) => Promise.reject(values[job.text()]));
  await until(() => broker.settled.length === values.length);
  assert.equal(lines.length, values.length);
});

test("a group is permanent if all its members are", () => {
  const permanent = new PermanentError("no");
  const loop = group();
  loop.errors.push(loop);
  assert.equal(isPermanent(group(permanent, group(permanent, new PermanentError()))), true);
  for (const error of [group(), loop, group(permanent, new Error()), group(permanent, group())]) {
    assert.equal(isPermanent(error), false);
  }
});
