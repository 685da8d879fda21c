import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";

const split = defineJob("split", { queue: "documents" });
const deadSplit = defineJob("split", { queue: "documents.dlq" });

for (const ending of ["throw", "reject"]) {
  test(`after a ${ending}, the fake runs the handler of the dead letter once`, async () => {
    const jobs = new TestJobs();
    const seen = [];
    const handlers = [
      split.handle(async (_, job) => {
        if (ending === "throw") throw new Error("no text");
        await job.delivery.reject("no text");
      }),
      deadSplit.handle((args, job) => void seen.push([args, job.tenant, job.delivery.headers])),
    ];
    const { handle } = await jobs.send(split, { upload: "a" }, { tenant: "acme", track: true });
    if (ending === "throw") await assert.rejects(jobs.drain(handlers), /no text/);
    await jobs.drain(handlers);
    await jobs.drain(handlers);
    const [[args, tenant, headers], ...others] = seen;
    assert.deepEqual([args, tenant, others], [{ upload: "a" }, "acme", []]);
    assert.equal(headers["x-dead-letter-source"], "documents");
    assert.match(headers["x-dead-letter-error"], /no text/);
    assert.equal((await jobs.status(handle)).state, "failed");
    assert.deepEqual(await jobs.list(split, "failed"), []);
  });
}

test("the fake checks a queue's limits, and applies none", async () => {
  const jobs = new TestJobs();
  for (const limits of [{ rate: 10 }, { running: 1 }, { runningPerTenant: 0 }]) {
    assert.throws(() => jobs.queue("a", limits));
  }
  assert.throws(() => jobs.queue("a", { rate: { limit: 1, perMs: 1, each: "key" } }), /each/);
  jobs.queue("a", { runningPerTenant: 1 });
  await jobs.applyQueues();
});
