import assert from "node:assert/strict";
import { test } from "node:test";
import { defineJob } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { turn } from "./support.js";

const schemaOf = (validate) => ({ "~standard": { validate } });

/** Returns the key, which must be the same for every way to send the job, and the warnings. */
async function keyOf(t, validate, unique, args) {
  const { mock } = t.mock.method(console, "warn", () => {});
  const job = defineJob("a", { schema: schemaOf(validate), unique });
  const jobs = new TestJobs();
  await jobs.send(job, args);
  await jobs.sendMessage(job.message(args));
  await jobs.sendBatch(job, "b", [args], { final: { job, args } });
  await jobs.schedule(job, "s", args, { cron: "@daily" });
  const messages = [...jobs.sent.map((it) => it.message), jobs.schedules.get("s").job];
  const [key, ...others] = new Set(messages.map((it) => it.headers["tanda-unique"]));
  assert.deepEqual(others, []);
  await turn();
  mock.restore();
  return [key.replace("1:a:0::", ""), ...mock.calls.map((it) => it.arguments[0])];
}

test("unique gets the validated arguments", async (t) => {
  const validate = ({ email, folder = "/", at }) => ({
    value: { email: email.toLowerCase(), folder, at: new Date(at) },
  });
  const unique = ({ email, folder }) => `${email} ${folder}`;
  assert.deepEqual(await keyOf(t, validate, unique, { email: "Ada", at: "2030" }), ["ada /"]);
});

test("unique gets the input of an argument whose type the schema changes", async (t) => {
  for (const [value, unique, args, expected] of [
    [{ at: new Date(0), to: "b" }, (it) => it.at + it.to, { at: "1970", to: "B" }, "1970b"],
    [{ ids: [{ id: 7 }] }, ({ ids }) => ids[0].id.trim(), { ids: [{ id: "07" }] }, "07"],
    [{ renamed: "x" }, ({ id }) => `${id}`, { id: "x" }, "x"],
    [{ size: 5 }, ({ size }) => size?.trim() ?? "none", {}, "none"],
    ["x", ({ id }) => `${id}`, { id: "x" }, "x"],
  ]) {
    const [key, ...warnings] = await keyOf(t, () => ({ value }), unique, args);
    assert.equal(key, expected);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0], /unique.*"a"/);
  }
});

test("unique gets the input if the schema is asynchronous", async (t) => {
  const validate = async ({ to }) => ({ value: { to: to.toLowerCase() } });
  const [key, ...warnings] = await keyOf(t, validate, ({ to }) => to, { to: "B" });
  assert.equal(key, "B");
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /"a".*asynchronous/);
});

test("a send validates once, and message accepts invalid arguments", async (t) => {
  t.mock.method(console, "warn", () => {});
  for (const fail of [
    () => ({ issues: [{ message: "wrong" }] }),
    () => assert.fail("wrong"),
    async () => assert.fail("wrong"),
  ]) {
    const validate = t.mock.fn(fail);
    const job = defineJob("a", { schema: schemaOf(validate), unique: ({ to }) => to });
    await assert.rejects(new TestJobs().send(job, { to: "b" }), /wrong/);
    assert.equal(validate.mock.callCount(), 1);
    assert.equal(job.message({ to: "b" }).headers["tanda-unique"], "1:a:0::b");
  }
});
