// The code of docs/guides/batches.md.

import { defineJob, Jobs } from "tanda-client";

const convert = defineJob<{ page: number }>("convert", { queue: "pages" });
const assemble = defineJob<{ upload: string }>("assemble", { queue: "documents" });
const jobs = new Jobs();

async function send(upload: string): Promise<void> {
  const pages = [{ page: 1 }, { page: 2 }, { page: 3 }];
  const final = { job: assemble, args: { upload } };
  await jobs.sendBatch(convert, upload, pages, { tenant: "acme", final });
}

async function printProgress(upload: string): Promise<void> {
  const batch = await jobs.batch(convert, upload, { tenant: "acme" }).counts();
  if (batch) console.log(`${batch.completed} of ${batch.total} jobs have completed`);
}

async function cancel(upload: string): Promise<void> {
  const isCancelled = await jobs.batch(convert, upload, { tenant: "acme" }).cancel();
  console.log(`${upload} is ${isCancelled ? "cancelled" : "unchanged"}`);
}

await send("doc-7");
await printProgress("doc-7");

const assembled = new AbortController();
const handlers = [
  convert.handle(() => {}),
  assemble.handle(({ upload }, job) => {
    console.log(`assembled ${upload}, with ${job.batch?.failed} failed pages`);
    assembled.abort();
  }),
];
await jobs.run(handlers, { signal: assembled.signal });
await printProgress("doc-7");

await send("doc-9");
await cancel("doc-9");
await jobs.close();
