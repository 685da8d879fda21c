import assert from "node:assert/strict";
import { test } from "node:test";
import { Inbox } from "../dist/esm/core/subscription.js";

function attached(prefetch, deliveries, hooks) {
  const log = [];
  const inbox = new Inbox(prefetch, {
    cancel: async () => log.push("cancel"),
    requeue: (delivery) => log.push(`requeue ${delivery}`),
    ...hooks,
  });
  assert.equal(inbox.open(), prefetch);
  inbox.attach((credit) => log.push(`grant ${credit}`));
  for (const delivery of deliveries) inbox.push(delivery);
  return { inbox, log, subscription: inbox.subscription };
}

test("credit returns in halves of the prefetch", () => {
  const { inbox, log } = attached(4, "abcd");
  inbox.release();
  assert.deepEqual(log, []);
  inbox.release();
  assert.deepEqual(log, ["grant 2"]);
});

test("a waiting reader gets less than half when the broker has no credit", async () => {
  const { inbox, log, subscription } = attached(4, "abcd");
  for (const _ of "abcd") await subscription.next();
  inbox.release();
  void subscription.next();
  assert.deepEqual(log, ["grant 1"]);
});

test("a delivery without credit is a protocol error", () => {
  assert.throws(() => attached(2, "abc"), { name: "ProtocolError" });
});

test("leases count against the credit after a reconnect, and stale deliveries do not", () => {
  assert.equal(attached(3, "ab").inbox.open(), 1);
  assert.equal(attached(3, "abc").inbox.open(), 1);
  assert.equal(attached(3, "ab", { isStale: () => true }).inbox.open(), 3);
});

test("leaving the loop cancels, and requeues buffered and late deliveries", async () => {
  const { inbox, log, subscription } = attached(3, "ab");
  for await (const _ of subscription) break;
  inbox.push("c");
  assert.deepEqual(log, ["cancel", "requeue b", "requeue c"]);
});

test("the broker's error follows the buffered deliveries", async () => {
  const { inbox, subscription } = attached(2, "a");
  inbox.end(new Error("deleted"));
  assert.equal((await subscription.next()).value, "a");
  await assert.rejects(subscription.next(), /deleted/);
});
