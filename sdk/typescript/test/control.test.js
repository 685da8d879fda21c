// `wait` and `setSchedules` with the fake. The conformance suite runs them with a broker.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob, WaitTimeoutError } from "tanda-client";
import { TestJobs } from "tanda-client/testing";

const report = defineJob("report");
const daily = { cron: "@daily" };
const entry = (name, args = {}) => report.scheduleEntry(name, args, daily);

test("a wait ends with the job, its time or its signal", async () => {
  const jobs = new TestJobs();
  const { handle, id } = await jobs.send(report, {}, { track: true });
  const waiting = jobs.wait(handle, { timeoutMs: 600_000 });
  await assert.rejects(jobs.wait(handle, { timeoutMs: 5 }), (error) => {
    assert.match(error.message, /within 5 ms; it is still waiting/);
    return error instanceof WaitTimeoutError;
  });
  const stop = new AbortController();
  const aborted = jobs.wait(handle, { timeoutMs: 600_000, signal: stop.signal });
  stop.abort(new Error("the request has ended"));
  await assert.rejects(aborted, /the request has ended/);
  await jobs.drain([report.handle(() => {})]);
  assert.deepEqual(await waiting, { state: "completed", id });
});

test("a wrong time limit is refused", async () => {
  const jobs = new TestJobs();
  const { handle } = await jobs.send(report, {}, { track: true });
  await assert.rejects(jobs.wait(handle, { timeoutMs: 0 }), /timeoutMs is 0/);
  await assert.rejects(jobs.wait(handle, 5000), /pass \{ timeoutMs \}/);
  assert.throws(() => defineJob("a", { timeoutMs: 2 ** 31 }), /timeoutMs is 2147483648/);
});

test("the fake sets, adopts and deletes schedules", async () => {
  const jobs = new TestJobs();
  for (const name of ["single", "adopted"]) await jobs.schedule(report, name, {}, daily);
  await jobs.setSchedules("other", [entry("foreign")]);
  await jobs.setSchedules("shop", [entry("adopted"), entry("kept")]);
  assert.deepEqual(await jobs.setSchedules("shop", [entry("kept", { a: 1 })]), ["adopted"]);
  assert.equal(jobs.schedules.get("kept").job.payload, '{"a":1}');
  await assert.rejects(jobs.setSchedules("shop", [entry("foreign")]), /"foreign".*"other"/);
  await assert.rejects(jobs.setSchedules("shop", [daily]), /scheduleEntry/);
  assert.deepEqual([...jobs.schedules.keys()], ["single", "foreign", "kept"]);

  const moved = defineJob("report", { queue: "reports" }).scheduleEntry("kept", {}, daily);
  assert.deepEqual(await jobs.setSchedules("shop", [moved]), ["kept"]);
  assert.equal(jobs.schedules.get("kept").job.queue, "reports");
});
