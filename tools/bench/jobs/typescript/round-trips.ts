// The TypeScript programs of ../handles.py.

import { strictEqual } from "node:assert";
import { once } from "node:events";

interface Library {
  ask(tenant: string): Promise<unknown>;
  answer(concurrency: number): Promise<unknown>;
}

const QUEUE = "jobs";
const TEXT = "x".repeat(1022);
const PHASES_MS = [2000, 3000];

async function tanda(): Promise<Library> {
  const { defineJob, Jobs } = await import("tanda-client");
  const job = defineJob("answer", { queue: QUEUE }).returns<string>();
  const jobs = new Jobs();
  return {
    async ask(tenant) {
      const { handle } = await jobs.send(job, {}, { tenant, track: true });
      return jobs.result(String(handle), { job, timeoutMs: 60_000 });
    },
    answer: (concurrency) => jobs.start([job.handle(async () => TEXT)], { concurrency }).ready,
  };
}

async function bullmq(address: string): Promise<Library> {
  const { Queue, QueueEvents, Worker } = await import("bullmq");
  const [host, port] = address.split(":");
  const connection = { host, port: Number(port) };
  const queue = new Queue(QUEUE, { connection }).setMaxListeners(0);
  let events: import("bullmq").QueueEvents | undefined;
  return {
    async ask() {
      events ??= new QueueEvents(QUEUE, { connection }).setMaxListeners(0);
      await events.waitUntilReady();
      return (await queue.add("answer", {})).waitUntilFinished(events, 60_000);
    },
    answer: async (concurrency) => new Worker(QUEUE, async () => TEXT, { connection, concurrency }),
  };
}

async function ask(library: Library, concurrency: number): Promise<void> {
  for (const milliseconds of PHASES_MS) {
    const start = performance.now();
    let count = 0;
    const callers = Array.from({ length: concurrency }, async (_, index) => {
      for (; performance.now() < start + milliseconds; count++) {
        strictEqual(await library.ask(`t${index}`), TEXT);
      }
    });
    await Promise.all(callers);
    console.log(String((count / (performance.now() - start)) * 1000));
  }
}

const [name, role, address, concurrency] = process.argv.slice(2);
const library = await (name === "tanda" ? tanda() : bullmq(address));
if (role === "ask") {
  await ask(library, Number(concurrency));
} else {
  await library.answer(Number(concurrency));
  await once(process.stdin.resume(), "end");
}
process.exit();
