import assert from "node:assert/strict";
import { defineJob, type Jobs } from "tanda-client";
import { TestJobs } from "tanda-client/testing";

const welcome = defineJob<{ to: string }>("welcome", { queue: "emails" });
const handler = welcome.handle(({ to }) => console.log("welcoming", to));

async function signUp(jobs: Jobs, address: string): Promise<void> {
  await jobs.send(welcome, { to: address });
}

const jobs = new TestJobs(); // From "tanda-client/testing".
await signUp(jobs, "ada@example.com");
const sent = jobs.sent.map((job) => job.args);
assert.deepEqual(sent, [{ to: "ada@example.com" }]);
await jobs.drain([handler]);

console.log("PASS");
