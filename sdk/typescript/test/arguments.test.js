// A handler gets the arguments that were sent, or the send fails, or the job does not run.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { z } from "zod";
import { isPermanent } from "../dist/esm/fila/failure.js";
import { deliver } from "./deliver.js";

const RUNS = { seed: 20_270_104, numRuns: 500 };
const echo = defineJob("echo");

async function roundTrip(args, job = echo) {
  const { received, error } = await deliver(job, job.message(args).payload);
  assert.ifError(error);
  return received;
}

class Money {
  currency = "EUR";
  #cents = 500;
  cents() {
    return this.#cents;
  }
}
class Price extends Money {}
class Square {
  side = 2;
  get area() {
    return this.side ** 2;
  }
}

const cycle = { next: {} };
cycle.next.back = cycle;
const LOSSY = [
  ...[NaN, Infinity, -Infinity, Object(NaN), 1n, Object(1n), Symbol("a"), () => 1],
  ...[new Set([1]), new Map([[1, 2]]), new WeakMap(), Promise.resolve(1), new Date(NaN)],
  ...[/a/, Object.assign(new Error("a"), { code: 1 }), new Uint8Array(1), new ArrayBuffer(1)],
  ...[[1].values(), new URLSearchParams("a=1"), new Blob(["a"]), { toJSON: () => new Set() }],
  ...[new Date(0), Buffer.from("a"), new URL("a:b"), new Money(), new Price(), new Square()],
  ...[2n ** 64n, { toJSON: () => 1 }],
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

test("public data and Temporal's values need no schema", async () => {
  class Point {
    x = 1;
    get [Symbol.toStringTag]() {
      return "Point";
    }
  }
  const shared = { a: 1 };
  const args = { no: undefined, twice: [shared, shared], point: new Point(), boxed: Object("a") };
  Object.assign(args, { at: Temporal.Now.instant(), day: Temporal.Now.plainDateISO(), zero: -0 });
  assert.deepEqual(await roundTrip(args), JSON.parse(JSON.stringify(args)));
});

test("a zoned time travels as RFC 3339, and keeps its instant", async () => {
  for (const [time, text] of [
    ["2030-07-01T09:00:00.5[Europe/Paris][u-ca=hebrew]", "2030-07-01T09:00:00.5+02:00"],
    ["1900-01-01T00:09:21[Europe/Paris]", "1900-01-01T00:00:00+00:00"],
  ]) {
    assert.deepEqual(await roundTrip({ at: [Temporal.ZonedDateTime.from(time)] }), { at: [text] });
  }
});

test("a schema must restore each value that JSON changes", async () => {
  const withSchema = (value) => defineJob("echo", { schema: z.object({ value }) });
  const buffer = z.any().transform((it) => Buffer.from(it));
  for (const [value, schema] of [
    [new Date(0), z.coerce.date()],
    [Buffer.from("a"), buffer],
    [new Square(), z.any().transform((it) => Object.assign(new Square(), it))],
    [[7n, -(2n ** 64n)], z.array(z.bigint())],
  ]) {
    assert.deepEqual(await roundTrip({ value }, withSchema(schema)), { value });
    const lax = withSchema(z.any());
    assert.throws(() => lax.message({ value }), /invalid: value.* JSON would change/);
    await assert.rejects(new TestJobs().send(lax, { value }), /JSON would change/);
  }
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

/** An undefined property is omitted, and -0 equals 0. */
function expected(value) {
  if (Array.isArray(value)) return Array.from(value, expected);
  if (Object.prototype.toString.call(value) !== "[object Object]") return value === 0 ? 0 : value;
  const entries = Object.entries(value).filter(([, it]) => it !== undefined);
  return Object.fromEntries(entries.map(([key, it]) => [key, expected(it)]));
}

test("any JSON value arrives equal", async () => {
  const values = fc.oneof(fc.jsonValue({ stringUnit: "binary" }), fc.bigInt().map(Number));
  const arrives = fc.asyncProperty(values, async (value) => {
    assert.deepEqual(await roundTrip({ value }), expected({ value }));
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

const integers = fc.integer({ min: 0, max: 80 }).chain((bits) => {
  const exact = fc.bigInt(-(2n ** BigInt(bits)), 2n ** BigInt(bits));
  // The shortest digits of a large number are usually not its exact value.
  return fc.oneof(
    exact,
    exact.map((it) => (bits < 69 ? BigInt(`${Number(it)}`) : it)),
  );
});

test("an integer keeps its digits in a number, or its job does not run", async () => {
  const schemas = [z.number(), z.coerce.number()].map((it) => z.looseObject({ ids: z.array(it) }));
  const jobs = [undefined, ...schemas].map((schema) => defineJob("echo", { schema }));
  const arrives = fc.asyncProperty(integers, fc.constantFrom(...jobs), async (id, job) => {
    const { received, error } = await deliver(job, `{"text": "[${id}]", "ids": [0.5, ${id} ]}`);
    if (`${Number(id)}` === `${id}`) return assert.equal(`${received.ids[1]}`, `${id}`);
    assert.equal(received, undefined);
    assert.match(error.message, /"echo" are invalid: ids/);
    assert.doesNotMatch(error.message, /\d{9}/);
  });
  await fc.assert(arrives, RUNS);
});

test("a bigint travels as a JSON integer, and arrives equal", async () => {
  const schemas = [z.bigint(), z.coerce.bigint(), z.bigint().refine(async () => true)];
  const jobs = schemas.map((id) => defineJob("a", { schema: z.object({ id, real: z.number() }) }));
  const arrives = fc.asyncProperty(integers, fc.constantFrom(...jobs), async (id, job) => {
    const sender = new TestJobs();
    await sender.send(job, { id, real: 1e20 });
    const { payload } = sender.sent[0].message;
    assert.equal(payload, `{"id":${id},"real":${1e20}}`);
    assert.deepEqual((await deliver(job, payload)).received, { id, real: 1e20 });
    assert.deepEqual((await sender.list(job, "waiting"))[0].args, { id, real: 1e20 });
  });
  await fc.assert(arrives, RUNS);
});

test("an error names only the arguments that are wrong", async () => {
  const job = defineJob("a", { schema: z.object({ id: z.bigint(), count: z.number().max(5) }) });
  const { error } = await deliver(job, '{"id": 1, "count": 6}');
  assert.match(error.message, /invalid: count: Too big[^;]*$/);
});

test("a payload that is nested too deeply for the stack says so, and is not retried", async () => {
  for (let levels = 1000; levels < 500_000; levels *= 2) {
    // Only a long integer makes the worker use recursion.
    const text = `{"value":${"[".repeat(levels)}${"]".repeat(levels)},"id":9000000000000000}`;
    const job = { delivery: { payload: Buffer.from(text) } };
    try {
      echo.handle(() => {}).run(job);
      assert.ok(levels < 100_000);
    } catch (error) {
      assert.match(error.message, /nested too deeply/);
      assert.ok(isPermanent(error));
    }
  }
});
