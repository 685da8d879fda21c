import assert from "node:assert/strict";
import { test } from "node:test";
import { BatchCancelledError, defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { isPermanent } from "../dist/esm/fila/failure.js";

const page = defineJob("page");
const join = defineJob("join");

function application() {
  const jobs = new TestJobs();
  const joined = [];
  const handlers = [
    page.handle(({ number }) => assert.ok(number > 0)),
    join.handle((_, job) => void joined.push(job.batch)),
  ];
  const send = (numbers, always) =>
    jobs.sendBatch(
      page,
      "doc",
      numbers.map((number) => ({ number })),
      { idempotencyKey: (it) => it.number, final: { job: join, args: {}, always } },
    );
  const batch = jobs.batch(page, "doc", { tenant: "" });
  return { jobs, joined, send, batch, drain: () => jobs.drain(handlers) };
}

test("a failure stops the final job unless it always runs", async () => {
  for (const always of [false, true]) {
    const { joined, send, batch, drain } = application();
    await send([0, 1], always);
    await assert.rejects(drain());
    await drain();
    assert.equal((await batch.counts()).state, always ? "finished" : "failed");
    assert.deepEqual(joined, always ? [{ name: "doc", completed: 1, failed: 1, removed: 0 }] : []);
  }
});

test("a cancellation removes earlier and later jobs", async () => {
  for (const sendsFirst of [false, true]) {
    const { jobs, joined, send, batch, drain } = application();
    assert.throws(() => jobs.batch(page, "doc", {}), /tenant/);
    assert.equal(await batch.counts(), undefined);
    if (sendsFirst) await send([1]);
    assert.deepEqual([await batch.cancel(), await batch.cancel()], [true, false]);
    await assert.rejects(
      send([1, 2]),
      (it) => it instanceof BatchCancelledError && isPermanent(it),
    );
    await drain();
    assert.deepEqual([(await batch.counts()).removed, joined], [2, []]);
  }
});

test("a duplicate needs an original that has completed or is in the batch", async () => {
  const { jobs, joined, send, batch, drain } = application();
  await jobs.send(page, { number: 1 }, { idempotencyKey: 1 });
  await assert.rejects(send([1, 2]), { code: "batch_duplicate" });
  await drain();
  await send([1, 2, 3]);
  await send([1, 2, 3]);
  await drain();
  assert.deepEqual([joined.length, await batch.cancel()], [1, false]);
});

test("each job of a batch equals that of a single send", async () => {
  const job = defineJob("é", { unique: (it) => it.number });
  const options = { tenant: "acme", priority: 1, delayMs: 5, headers: { a: "b" } };
  const keys = [undefined, 0, "k", 7n];
  const items = keys.map((_, number) => ({ number }));
  const sent = [];
  const send = (message, next) => {
    sent.push(message);
    return next(message);
  };
  const jobs = new TestJobs({ middleware: [{ send }] });
  await jobs.sendBatch(job, "doc", items, { ...options, idempotencyKey: (it) => keys[it.number] });
  const single = (it) => job.message(it, { ...options, idempotencyKey: keys[it.number] });
  assert.deepEqual(sent, items.map(single));
});
