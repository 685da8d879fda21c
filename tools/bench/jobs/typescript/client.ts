// The TypeScript producers and workers. ../workload.py describes their input and output.

import { once } from "node:events";
import { createInterface } from "node:readline";

interface Job {
  number: number;
  tenant: string;
  sent_us: number;
  padding: string;
}

interface Library {
  send(job: Job): Promise<unknown>;
  work(concurrency: number, handle: (job: Job) => void): Promise<unknown>;
}

const QUEUE = "jobs";
const PADDING = "x".repeat(960);

/** Named jobs, on the broker that TANDA_URL names. */
async function tanda(): Promise<Library> {
  const { defineJob, Jobs } = await import("tanda-client");
  const definition = defineJob<Job>("job", { queue: QUEUE });
  const jobs = new Jobs();
  return {
    send: (job) =>
      jobs.send(definition, job, { tenant: job.tenant, idempotencyKey: `j${job.number}` }),
    work: (concurrency, handle) =>
      jobs.start([definition.handle(async (job) => handle(job))], {
        concurrency,
        timeoutMs: 60_000,
      }).ready,
  };
}

/** The Fila client, without the job layer. */
async function tandaPlain(address: string): Promise<Library> {
  const { connect } = await import("tanda-client");
  const { producer, consumer } = await connect(address);
  return {
    send: (job) =>
      producer.send({
        queue: QUEUE,
        json: job,
        fairnessKey: job.tenant,
        idempotencyKey: `j${job.number}`,
      }),
    work: (concurrency, handle) =>
      consumer.work(QUEUE, async (job) => handle(job.json() as Job), {
        concurrency,
        timeoutMs: 60_000,
      }),
  };
}

async function bullmq(address: string): Promise<Library> {
  const { Queue, Worker } = await import("bullmq");
  const [host, port] = address.split(":");
  const connection = { host, port: Number(port) };
  const queue = new Queue<Job>(QUEUE, { connection });
  await queue.waitUntilReady();
  return {
    send: (job) => queue.add("job", job, { jobId: `j${job.number}`, removeOnComplete: true }),
    work: async (concurrency, handle) =>
      new Worker<Job>(QUEUE, async (job) => handle(job.data), { connection, concurrency }),
  };
}

async function send(library: Library): Promise<void> {
  let sent = 0;
  async function sendUntil(endUs: number): Promise<void> {
    do {
      const number = sent++;
      const tenant = Math.floor(1000 ** ((Math.floor(number / 20) * 0.618034) % 1));
      await library.send({ number, tenant: `t${tenant}`, sent_us: nowUs(), padding: PADDING });
    } while (nowUs() < endUs);
  }
  for await (const line of createInterface(process.stdin)) {
    const [senders, milliseconds] = line.split(" ").map(Number);
    const endUs = nowUs() + milliseconds * 1000;
    await Promise.all(Array.from({ length: senders }, () => sendUntil(endUs)));
    console.log(String(sent));
  }
}

async function work(library: Library, concurrency: number): Promise<void> {
  const handled: [number, number][] = [];
  await library.work(concurrency, (job) => {
    handled.push([job.number, nowUs() - job.sent_us]);
  });
  await once(process.stdin.resume(), "end");
  console.log(handled.map((run) => run.join(" ")).join("\n"));
}

function nowUs(): number {
  return Number(process.hrtime.bigint() / 1000n);
}

const [name, role, address, concurrency] = process.argv.slice(2);
const libraries: Record<string, typeof bullmq> = { tanda, "tanda-plain": tandaPlain, bullmq };
const library = await libraries[name](address);
await (role === "send" ? send(library) : work(library, Number(concurrency)));
process.exit();
