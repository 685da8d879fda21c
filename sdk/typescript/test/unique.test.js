import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { z } from "zod";

const keyOf = (message) => message.headers["tanda-unique"].replace("1:a:0::", "");

/** Returns the key, which must be the same for every way to send the job. */
async function sentKey(job, args) {
  const jobs = new TestJobs();
  await jobs.send(job, args);
  await jobs.sendBatch(job, "b", [args], { final: { job, args } });
  await jobs.schedule(job, "s", args, { cron: "@daily" });
  const messages = [...jobs.sent.map((it) => it.message), jobs.schedules.get("s").job];
  const [key, ...others] = new Set(messages.map(keyOf));
  assert.deepEqual(others, []);
  return key;
}

test("unique gets the handler's arguments", async () => {
  for (const [schema, args, expected] of [
    [z.object({ id: z.string().toLowerCase() }), { id: "Ada" }, "ada"],
    [z.object({ id: z.string().default("/") }), {}, "/"],
    [z.object({ id: z.coerce.number() }), { id: "07" }, "7"],
    [z.object({ old: z.string() }).transform(({ old }) => ({ id: old })), { old: "x" }, "x"],
    [undefined, { id: Temporal.PlainDate.from("2030-01-02") }, "2030-01-02"],
  ]) {
    const job = defineJob("a", { schema, unique: ({ id }) => id });
    assert.equal(await sentKey(job, args), expected);
    assert.equal(keyOf(job.message(args)), expected);
  }
});

test("a send awaits the schema, and message refuses to do without it", async () => {
  const to = z.string().transform(async (it) => it.toLowerCase());
  const schema = z.object({ to, at: z.coerce.date().optional() });
  const job = defineJob("a", { schema, unique: (it) => it.to });
  assert.equal(await sentKey(job, { to: "B" }), "b");
  assert.throws(() => job.message({ to: "B" }), /cannot await the schema of the job "a"/);
  const plain = defineJob("a", { schema });
  assert.throws(() => plain.message({ to: "B", at: new Date(0) }), /cannot await/);
  assert.equal(plain.message({ to: "B" }).payload, '{"to":"B"}');
});

test("a send validates once, and fails if the schema does", async (t) => {
  const validate = t.mock.fn((value) => ({ value }));
  const withValidator = (validate) =>
    defineJob("a", { schema: { "~standard": { validate } }, unique: ({ to }) => to });
  await new TestJobs().send(withValidator(validate), { to: "b" });
  assert.equal(validate.mock.callCount(), 1);
  for (const fail of [
    () => ({ issues: [{ message: "wrong" }] }),
    () => assert.fail("wrong"),
    async () => assert.fail("wrong"),
  ]) {
    await assert.rejects(new TestJobs().send(withValidator(fail), { to: "b" }), /wrong/);
    assert.throws(() => withValidator(fail).message({ to: "b" }), /wrong|cannot await/);
  }
});
