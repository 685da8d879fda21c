import assert from "node:assert/strict";
import { test } from "node:test";
import { PermanentError } from "tanda-client";
import { TestDelivery } from "tanda-client/testing";

test("a test delivery has the fields of its message", async () => {
  const job = new TestDelivery({ json: { to: "ada" }, fairnessKey: 7, attempt: 3 });
  assert.deepEqual([job.json(), job.fairnessKey, job.attempt], [{ to: "ada" }, "7", 3]);
  assert.ok((await job.extendLease(60_000)) > Date.now());
  assert.equal(job.settlement, undefined);
  await job.ack();
  await assert.rejects(job.nack(), { code: "MessageNotFound" });
  assert.deepEqual(job.settlement, { kind: "ack" });
});

test("run settles as a worker does", async () => {
  for (const [handler, settlement, signal] of [
    [() => {}, { kind: "ack" }],
    [() => Promise.reject(new Error("a", { cause: "b" })), { kind: "nack", reason: "a: b" }],
    [() => Promise.reject(new PermanentError("no")), { kind: "reject", reason: "no" }],
    [
      (job) => job.nack("busy", { retryAfterMs: -3 }),
      { kind: "nack", reason: "busy", retryAfterMs: 0 },
    ],
    [(job) => job.postpone(-3), { kind: "postpone", reason: "", delayMs: 1 }],
    [(job) => job.coolDown(9.5, "429"), { kind: "coolDown", reason: "429", delayMs: 10 }],
    [(job) => job.postpone(), { kind: "nack", reason: "delayMs is undefined; pass a number" }],
    [
      (job) => job.nack("tanda:cooldown:", { retryAfterMs: 5 }),
      { kind: "nack", reason: " tanda:cooldown:", retryAfterMs: 5 },
    ],
    [(job) => job.requeue(), { kind: "requeue" }],
    [(_, signal) => signal.throwIfAborted(), { kind: "requeue" }, AbortSignal.abort()],
  ]) {
    assert.deepEqual(await new TestDelivery({ payload: "x" }).run(handler, signal), settlement);
  }
});

test("run throws a handler's failed assertion", async () => {
  const ofJest = Object.assign(new Error("expect(received).toBe(expected)"), { matcherResult: {} });
  for (const error of [new assert.AssertionError({ message: "wrong" }), ofJest]) {
    const run = new TestDelivery({ json: 1 }).run(() => Promise.reject(error));
    await assert.rejects(run, (thrown) => thrown === error);
  }
});
