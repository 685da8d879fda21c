// The conformance suite tests these rules against a broker, with one simple middleware.

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";

const scan = defineJob("scan", { unique: () => "u", formerNames: ["old"] });
const DAILY = { cron: "@daily" };

const changing = (change) =>
  new TestJobs({ middleware: [{ send: (message, next) => next(change(message)) }] });
const keysOf = ({ message }) => [message.idempotencyKey, message.headers["tanda-unique"]];

test("keys and handles have the tenant that a middleware sets", async () => {
  for (const copy of [(it) => ({ ...it }), (it) => it]) {
    let fairnessKey;
    const jobs = changing((it) => Object.assign(copy(it), { fairnessKey }));
    for (fairnessKey of ["é", 7, undefined]) {
      const options = { tenant: "given", idempotencyKey: "k", track: true };
      const { id, handle } = await jobs.send(scan, {}, options);
      assert.deepEqual(await jobs.status(handle), { id, state: "waiting" });
    }
    const scopes = ["4:scan:2:é:", "4:scan:1:7:", "4:scan:0::"];
    assert.deepEqual(
      jobs.sent.map(keysOf),
      scopes.map((it) => [`${it}k`, `${it}u`]),
    );
  }
});

test("a middleware can read, extend and replace the keys", async () => {
  const jobs = changing((it) => ({
    ...it,
    fairnessKey: "a",
    idempotencyKey: JSON.parse(it.payload).key ?? `${it.idempotencyKey}+`,
    headers: { ...it.headers, "tanda-unique": `own ${it.headers["tanda-unique"]}` },
  }));
  const states = [];
  for (const args of [{}, { key: "own" }]) {
    const { handle } = await jobs.send(scan, args, { idempotencyKey: "k", track: true });
    states.push((await jobs.status(handle)).state);
  }
  assert.deepEqual(jobs.sent.map(keysOf), [
    ["4:scan:1:a:k+", "own 4:scan:1:a:u"],
    ["own", "own 4:scan:1:a:u"],
  ]);
  assert.deepEqual(states, ["waiting", "waiting"]);
});

test("a batch and its final job have the tenant of the jobs", async () => {
  const jobs = changing((it) => ({ ...it, fairnessKey: JSON.parse(it.payload).of }));
  const final = { job: scan, args: {} };
  await jobs.sendBatch(scan, "b", [{ of: "a" }], { final });
  assert.deepEqual([jobs.sent[1].tenant, keysOf(jobs.sent[1])[1]], ["a", "4:scan:1:a:u"]);
  const mixed = jobs.sendBatch(scan, "c", [{ of: "a" }, { of: "b" }], { final });
  await assert.rejects(mixed, /batch "c".*"a".*"b"/);
  assert.equal(jobs.sent.length, 3);
});

test("a schedule never replaces another tenant's, even in concurrent calls", async () => {
  const jobs = new TestJobs();
  const schedule = (tenant) => jobs.schedule(scan, "daily", {}, { ...DAILY, tenant });
  const results = await Promise.allSettled(["a", "b", undefined, "a"].map(schedule));
  const [first, other, none, same] = results.map((it) => it.reason?.message);
  assert.deepEqual([first, same], [undefined, undefined]);
  assert.match(other, /"daily".*"a".*another name/);
  assert.match(none, /the tenant "a"/);
  assert.equal(jobs.schedules.get("daily").job.fairnessKey, "a");
  await jobs.schedule(defineJob("scan", { queue: "other" }), "daily", {}, DAILY);
});

test("a schedule never replaces another job's, unless that is a former name", async () => {
  const jobs = new TestJobs();
  for (const job of [defineJob("old"), scan, scan]) await jobs.schedule(job, "daily", {}, DAILY);
  await assert.rejects(jobs.schedule(defineJob("report"), "daily", {}, DAILY), {
    code: "schedule_taken",
    message: /"daily".*"scan"/,
  });
  await jobs.schedule(scan, "daily", {}, { ...DAILY, tenant: "adopter" });
});
