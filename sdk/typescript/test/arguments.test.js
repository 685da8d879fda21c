// A handler gets the arguments that were sent, or the sender or the worker reports the difference.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";

const RUNS = { seed: 20_270_104, numRuns: 500 };
const echo = defineJob("echo");

/** Returns the arguments of each run, and the log. */
async function deliver(...payloads) {
  const [received, lines] = [[], []];
  const jobs = new TestJobs({ log: (line) => lines.push(line) });
  for (const payload of payloads) await jobs.sendMessage({ ...echo.message({}), payload });
  await jobs.drain([echo.handle((args) => void received.push(args))]);
  return { received, lines };
}

const roundTrip = async (args) => (await deliver(echo.message(args).payload)).received[0];

const cycle = { next: {} };
cycle.next.back = cycle;
const LOSSY = [
  ...[NaN, Infinity, -Infinity, Object(NaN), 1n, Object(1n), Symbol("a"), () => 1],
  ...[new Set([1]), new Map([[1, 2]]), new WeakMap(), Promise.resolve(1), new Date(NaN)],
  ...[/a/, Object.assign(new Error("a"), { code: 1 }), new Uint8Array(1), new ArrayBuffer(1)],
  ...[[1].values(), new URLSearchParams("a=1"), new Blob(["a"]), { toJSON: () => new Set() }],
];

test("a refusal names the job and the argument's path", async () => {
  for (const [args, problem] of [
    [{ order: { tags: [1, new Set()] } }, "order.tags[1] is a Set"],
    [{ ids: [1, undefined] }, "ids[1] is undefined"],
    [{ ids: new Array(1) }, "ids[0] is undefined"],
    [{ "a b": { at: new Date(NaN) } }, '["a b"].at is an invalid Date'],
    [{ id: 1n }, "id is a bigint"],
    [{ list: cycle }, "list.next.back is a circular reference"],
    [{ price: { toJSON: () => assert.fail("no currency") } }, "price cannot be encoded: no curr"],
    [new Map(), "their object is a Map"],
  ]) {
    const jobs = new TestJobs();
    const isNamed = (error) =>
      error instanceof TypeError && error.message.includes(`"echo" are invalid: ${problem}`);
    await assert.rejects(jobs.send(echo, args), isNamed);
    await assert.rejects(jobs.sendBatch(echo, "b", [{}, args]), isNamed);
    await assert.rejects(jobs.schedule(echo, "s", args, { cron: "@daily" }), isNamed);
    assert.deepEqual([jobs.sent, jobs.schedules.size], [[], 0]);
  }
});

test("a value that has a JSON form is accepted", async (t) => {
  class Point {
    x = 1;
    get [Symbol.toStringTag]() {
      return "Point";
    }
  }
  BigInt.prototype.toJSON = function () {
    return `${this}`;
  };
  t.after(() => delete BigInt.prototype.toJSON);
  const shared = { a: 1 };
  const tags = Object.assign(new Set([1]), { toJSON: () => [1] });
  const args = { at: new Date(0), no: undefined, twice: [shared, shared], tags, id: 7n };
  Object.assign(args, { url: new URL("a:b"), point: new Point(), boxed: Object("a"), zero: -0 });
  assert.deepEqual(await roundTrip(args), JSON.parse(JSON.stringify(args)));
});

test("any value arrives equal, or is refused", async () => {
  const kinds = ["BigInt", "Date", "Map", "Set", "SparseArray", "TypedArray", "NullPrototype"];
  const values = fc.anything(Object.fromEntries(kinds.map((it) => [`with${it}`, true])));
  const arrives = fc.asyncProperty(values, async (value) => {
    const outcome = await roundTrip({ value }).catch((error) => error);
    if (outcome instanceof TypeError) assert.match(outcome.message, /"echo" are invalid: value/);
    else assert.deepEqual(outcome, expected({ value }));
  });
  await fc.assert(arrives, RUNS);
});

/** Applies the documented changes: a date becomes text, and an undefined property is omitted. */
function expected(value) {
  if (value instanceof Date) return value.toISOString();
  if (Array.isArray(value)) return Array.from(value, expected);
  if (Object.prototype.toString.call(value) !== "[object Object]") return value === 0 ? 0 : value;
  const entries = Object.entries(value).filter(([, it]) => it !== undefined);
  return Object.fromEntries(entries.map(([key, it]) => [key, expected(it)]));
}

test("any JSON value arrives equal, and without a warning", async () => {
  const values = fc.oneof(fc.jsonValue({ stringUnit: "binary" }), fc.bigInt().map(Number));
  const arrives = fc.asyncProperty(values, async (value) => {
    const delivered = await deliver(echo.message({ value }).payload);
    assert.deepEqual(delivered, { received: [expected({ value })], lines: [] });
  });
  await fc.assert(arrives, RUNS);
});

test("a value that JSON would change is refused at any depth", () => {
  const paths = fc.array(fc.constantFrom(".a", "[1]"));
  const isRefused = fc.property(fc.constantFrom(...LOSSY), paths, (leaf, path) => {
    const value = path.reduceRight((it, step) => (step === ".a" ? { a: it } : [0, it]), leaf);
    const isNamed = ({ message }) => message.includes(`invalid: value${path.join("")} is `);
    assert.throws(() => echo.message({ value }), isNamed);
  });
  fc.assert(isRefused, RUNS);
});

test("an integer of another language arrives equal, or is reported", async () => {
  const integers = fc.integer({ min: 50, max: 70 }).chain((bits) => {
    const max = 2n ** BigInt(bits);
    return fc.bigInt(-max, max);
  });
  const arrives = fc.asyncProperty(integers, async (id) => {
    const { received, lines } = await deliver(`{"text": "[${id}]", "ids": [0.5, ${id}]}`);
    const number = received[0].ids[1];
    const isEqual = BigInt(number) === id || `${number}` === `${id}`;
    assert.equal(lines.length, isEqual ? 0 : 1);
    if (!isEqual) assert.match(lines[0], /"echo".* ids\[1\]/);
  });
  await fc.assert(arrives, RUNS);
});

test("a worker reports each imprecise argument once, and runs the jobs", async () => {
  const id = "1970670598291982290";
  const { received, lines } = await deliver(
    `{"real": 0.${id}, "large": ${id}.5, "text": "${id}"}`,
    `{"user": ${id}}`,
    `{"user": -${id}, "order": {"id": ${"9".repeat(400)}}}`,
  );
  assert.equal(received.length, 3);
  assert.equal(lines.length, 2);
  assert.match(lines[0], /lost precision.*"echo".* user/);
  assert.match(lines[1], / order\.id/);
});
