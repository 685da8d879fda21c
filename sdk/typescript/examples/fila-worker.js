// A worker processes four jobs at a time. One job fails once, and the broker retries it.

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "tanda-client";

const client = await connect(process.env.TANDA_ADDR);
const queue = `thumbnails-${randomUUID()}`;
await client.admin.createQueue(queue, { backoff: "none" });

const images = new Set(["a.png", "b.png", "c.png", "d.png", "e.png"]);
await Promise.all([...images].map((payload) => client.producer.send({ queue, payload })));

const finished = new AbortController();
const worker = await client.consumer.work(
  queue,
  async (job, signal) => {
    if (job.text() === "c.png" && job.attempt === 1) throw new Error("the disk is busy");
    await sleep(20, undefined, { signal });
    console.log(`resized ${job.text()} in attempt ${job.attempt}`);
    images.delete(job.text());
    if (images.size === 0) finished.abort();
  },
  { concurrency: 4, signal: finished.signal, onError: (error) => console.log(`${error}`) },
);
await worker.done;

await client.admin.deleteQueue(queue);
await client.close();
