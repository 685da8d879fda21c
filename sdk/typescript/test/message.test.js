import assert from "node:assert/strict";
import { test } from "node:test";
import { Delivery } from "../dist/esm/fila/delivery.js";
import { prepare } from "../dist/esm/fila/message.js";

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
