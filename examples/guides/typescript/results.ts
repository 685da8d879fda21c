// The code of docs/guides/results.md.

import { type DeadLetter, defineJob, Jobs, PermanentError } from "tanda-client";

const jobs = new Jobs();
const notified = Promise.withResolvers<void>();

const count = defineJob<{ text: string }>("count", { queue: "pages" }).returns<number>();
const countHandler = count.handle(({ text }, job) => {
  job.progress({ stage: "counting" });
  return text.split(" ").length;
});

const notify = defineJob<DeadLetter>("notify", { queue: "documents" });
const notifyHandler = notify.handle(({ name }, job) => {
  console.log(`${name} has failed for ${job.tenant}`);
  notified.resolve();
});

const total = defineJob("total", { queue: "documents" }).returns<number>();
const totalHandler = total.handle(async (_, job) => {
  const counts = await Array.fromAsync(job.batch?.results(count) ?? []);
  return counts.reduce((sum, it) => sum + it, 0);
});

const options = { queue: "documents", onDeadLetter: notify };
const split = defineJob<{ pages: string[] }>("split", options).returns<number>();
const splitHandler = split.handle(({ pages }, job) => {
  if (pages.length === 0) throw new PermanentError("the document is empty");
  const parts = pages.map((text) => count.entry({ text }));
  return job.continueWith(parts, total.entry({}));
});

jobs.start([countHandler, notifyHandler, totalHandler, splitHandler]);

{
  const tracked = { tenant: "acme", idempotencyKey: "page-7", track: true } as const;
  const { handle } = await jobs.send(count, { text: "one two" }, tracked);
  const words = await jobs.result(handle, { job: count, timeoutMs: 30_000 });
  console.log("words:", words);
}
{
  const handle = count.handleOf({ idempotencyKey: "page-7", tenant: "acme" });
  for await (const report of jobs.watch(handle)) console.log(report.state);
}
{
  const { handle } = await jobs.send(count, { text: "later" }, { track: true, delayMs: 3_600_000 });
  await jobs.cancel(handle, { force: true });
  console.log((await jobs.status(handle)).state);
}

const pages = ["one two", "three"];
const { handle } = await jobs.send(split, { pages }, { tenant: "acme", track: true });
console.log("total:", await jobs.result(handle, { job: split, timeoutMs: 30_000 }));

await jobs.send(split, { pages: [] }, { tenant: "acme" });
await notified.promise;
await jobs.close();
