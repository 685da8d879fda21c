import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob, SendManyError } from "tanda-client";
import { TestJobs } from "tanda-client/testing";

const scan = defineJob("scan");

test("every kind of failure says which jobs were stored", async () => {
  const fail = () => assert.fail("the source is broken");
  for (const [last, results] of [
    [() => scan.entry({ number: Number.NaN }), 512],
    [() => ({}), 301],
    [fail, 301],
  ]) {
    function* endless() {
      for (let number = 0; ; number++) yield number === 300 ? last() : scan.entry({ number });
    }
    const jobs = new TestJobs();
    const error = await jobs.sendMany(endless()).catch((it) => it);
    assert.ok(error instanceof SendManyError);
    assert.equal(error.cause, error.results[300].reason);
    assert.deepEqual([error.results.length, jobs.sent.length], [results, results - 1]);
  }
});

test("a job that a middleware drops is neither prepared nor scheduled", async () => {
  const jobs = new TestJobs({ middleware: [{ send: async () => ({}) }] });
  await assert.rejects(jobs.prepare(scan, {}), /dropped the job "scan"/);
  await assert.rejects(jobs.schedule(scan, "a", {}, { cron: "@daily" }), /dropped the job/);
});
