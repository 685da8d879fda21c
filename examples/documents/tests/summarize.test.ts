import assert from "node:assert/strict";
import { test } from "node:test";
import { PermanentError } from "tanda-client";
import { TestJobs } from "tanda-client/testing";
import { handler, summarize } from "../summarize.ts";

async function run(): Promise<unknown> {
  const jobs = new TestJobs();
  const { handle } = await jobs.send(summarize, { text: "a page" }, { track: true });
  await jobs.drain([handler]);
  return (await jobs.inspect(handle)).result;
}

test("the model's answer is the result", async ({ mock }) => {
  mock.method(globalThis, "fetch", async () => new Response("a summary"));
  assert.equal(await run(), "a summary");
});

test("a refused page is not retried", async ({ mock }) => {
  mock.method(globalThis, "fetch", async () => new Response("too long", { status: 400 }));
  await assert.rejects(run(), PermanentError);
});

test("an outage of the model is retried", async ({ mock }) => {
  mock.method(globalThis, "fetch", async () => new Response("", { status: 503 }));
  await assert.rejects(run(), (error) => !(error instanceof PermanentError));
});
