import assert from "node:assert/strict";
import { test } from "node:test";
import { Delivery } from "../dist/esm/fila/delivery.js";
import { prepare } from "../dist/esm/fila/message.js";
import { Broker } from "./fila-broker.js";

test("JSON, priority and TTL go into a copy of the message", () => {
  const given = { json: null, priority: 0, ttlMs: 0.1, headers: Object.freeze({ ttl: "7" }) };
  const { payload, headers } = prepare(Object.freeze(given), { ttlHeader: "ttl" });
  assert.equal(payload, "null");
  assert.deepEqual(headers, {
    "content-type": "application/json",
    "tanda-priority": "0",
    ttl: "1",
  });
});

test("a delivery can be sent on, although it has a method named json", () => {
  assert.equal(prepare(new Delivery({ payload: "x" }), {}).payload, "x");
});

test("values that a message cannot carry are refused", () => {
  for (const message of [{ json: undefined }, { json: 1n }, { json: 1, payload: "" }]) {
    assert.throws(() => prepare(message, {}), TypeError);
  }
  for (const message of [{ priority: 256 }, { priority: 0.5 }, { ttlMs: -0.5 }, { ttlMs: NaN }]) {
    assert.throws(() => prepare(message, {}), RangeError);
  }
});

test("a key may be a number, unless it is not exact", () => {
  for (const name of ["fairnessKey", "idempotencyKey"]) {
    for (const key of [0, -7, 2n ** 70n, "007"]) {
      assert.equal(prepare(Object.freeze({ [name]: key }), {})[name], String(key));
    }
    for (const key of [NaN, Infinity, 2 ** 53]) {
      assert.throws(() => prepare({ [name]: key }, {}), RangeError);
    }
  }
});

test("a computed delay may be negative or have a fraction", () => {
  const delayOf = (delayMs) => prepare({ delayMs }, {}).delayMs;
  assert.deepEqual([-60_000, -0.5, 0, 0.5, undefined].map(delayOf), [0, 0, 0, 1, undefined]);
  for (const delayMs of [NaN, Infinity, -Infinity, "5"]) {
    assert.throws(() => delayOf(delayMs), RangeError);
  }
});

test("the errors of a send name the missing queue or the invalid header", async (t) => {
  const { producer } = await new Broker().connect(t);
  await assert.rejects(producer.send({ queue: "missing", json: 1 }), {
    code: "QueueNotFound",
    message: /"missing" does not exist; .*ensureQueue/,
  });
  const headers = { tenant: "a", retries: 3 };
  await assert.rejects(producer.send({ queue: "q", json: 1, headers }), {
    message: 'headers["retries"] has the type number; pass a string',
  });
});
