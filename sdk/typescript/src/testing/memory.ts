import { randomUUID } from "node:crypto";
import { TandaError } from "../core/errors.js";
import { JOB_HEADER } from "../fila/message.js";
import type { Sent } from "../fila/model.js";
import type { Runnable } from "../fila/run.js";
import type { Backend } from "../jobs/backend.js";
import type { Batch, BatchId } from "../jobs/batch.js";
import type { Dispatcher } from "../jobs/dispatcher.js";
import { ON_DEAD_LETTER_HEADER } from "../jobs/headers.js";
import { parseExact } from "../jobs/integers.js";
import type { JobMessage, JobStatus, QueueLimits } from "../jobs/model.js";
import { Management } from "../management/client.js";
import { ManagementError } from "../management/errors.js";
import type { JobBatch, ScheduleSpec } from "../management/model.js";
import { MemoryBatch } from "./batch.js";
import { MemoryContinuations } from "./continuations.js";
import { cut, MemoryReports } from "./reports.js";
import { MemorySchedules } from "./schedules.js";

const OWN_HEADER = /^(tanda-|x-batch)/;

/** A job that `TestJobs` has recorded. */
export interface SentJob extends JobStatus {
  id: string;
  name: string;
  tenant: string;
  /** The arguments after their encoding as JSON. */
  args: unknown;
  message: JobMessage;
}

/** Keeps jobs in an array. */
export class Memory implements Backend {
  readonly sent: SentJob[] = [];
  readonly schedules = new Map<string, ScheduleSpec & { job: JobMessage }>();
  readonly scheduler = new MemorySchedules(this.schedules);
  readonly limits = new Map<string, QueueLimits>();
  /** For each failed job, its copy that a handler of `NAME.dlq` gets. */
  readonly deadLetters = new Map<SentJob, SentJob>();
  readonly dispatchers = new Set<Dispatcher>();
  readonly batchesByFinalJob = new Map<SentJob, MemoryBatch>();
  /** The jobs whose idempotency keys are free again. */
  readonly forgotten = new WeakSet<SentJob>();
  readonly reports = new MemoryReports(this);
  readonly continuations = new MemoryContinuations(this);
  readonly #batches = new Map<string, MemoryBatch>();

  readonly lookup: Backend["lookup"] = {
    list: (queue, name, state) => this.#list(queue, name, state),
  };

  readonly management = new Management({ request: needsBroker }, {});
  readonly client = needsBroker;

  async send(message: JobMessage): Promise<Sent> {
    const original = message.idempotencyKey && this.find(message);
    if (original) return { id: original.id, duplicate: true };
    const id = randomUUID();
    const { headers, fairnessKey: tenant = "", payload } = message;
    const name = headers[JOB_HEADER] ?? "";
    this.sent.push({ id, name, tenant, args: parseExact(payload), state: "waiting", message });
    this.reports.onChange();
    return { id, duplicate: false };
  }

  async sendBatch(batch: Batch): Promise<JobBatch["state"]> {
    const sent: Sent[] = [];
    for (const it of batch.messages.slice()) {
      for (const result of (await batch.send([it])).results) {
        if (result.status === "rejected") throw result.reason;
        sent.push(result.value);
      }
    }
    const jobsOf = (duplicate: boolean) => {
      const ids = new Set(sent.filter((it) => it.duplicate === duplicate).map((it) => it.id));
      return this.sent.filter((it) => ids.has(it.id));
    };
    const added = jobsOf(false);
    const state = (await this.batchCounts(batch))?.state;
    if (added.length > 0 && (state === "finished" || state === "failed")) {
      this.#batches.delete(keyOf(batch));
    }
    const known = this.batch(batch);
    for (const job of added) known.jobs.push(job);
    const lost = jobsOf(true).find((it) => it.state !== "completed" && !known.jobs.includes(it));
    if (lost) {
      const problem = `a job of the batch "${batch.name}" is a duplicate of the job ${lost.id}`;
      const cause = "which has not completed and is not in this batch";
      throw new ManagementError(409, "batch_duplicate", `${problem}, ${cause}`);
    }
    await this.closeBatch(known, batch.final, batch.always);
    return known.counts().state;
  }

  async closeBatch(batch: MemoryBatch, final: JobMessage | undefined, always = false) {
    batch.isClosed = true;
    if (batch.isCancelled) batch.cancel();
    else if (final && !batch.final) {
      const { id } = await this.send(final);
      Object.assign(batch, { final: this.sent.findLast((it) => it.id === id), always });
      if (batch.final) this.batchesByFinalJob.set(batch.final, batch);
    }
    this.reports.onChange();
  }

  async batchCounts(id: BatchId): Promise<JobBatch | undefined> {
    return this.#batches.get(keyOf(id))?.counts();
  }

  async cancelBatch(id: BatchId): Promise<boolean> {
    const isChanged = this.batch(id).cancel();
    this.reports.onChange();
    return isChanged;
  }

  fail(job: SentJob, error: string): void {
    Object.assign(job, { state: "failed", error });
    const { queue } = job.message;
    const { [ON_DEAD_LETTER_HEADER]: followUp, ...kept } = job.message.headers;
    if (followUp) void this.send(deadLetterJob(followUp, job, cut(error)));
    const headers = {
      ...kept,
      "x-dead-letter-reason": "rejected",
      "x-dead-letter-source": queue,
      "x-dead-letter-error": error,
    };
    const message = { ...job.message, queue: `${queue}.dlq`, headers };
    this.deadLetters.set(job, { ...job, state: "waiting", message });
  }

  async applyLimits(): Promise<void> {}

  async work(dispatcher: Dispatcher): Promise<Runnable> {
    this.dispatchers.add(dispatcher);
    const { promise, resolve } = Promise.withResolvers<void>();
    const stop = async () => {
      this.dispatchers.delete(dispatcher);
      resolve();
    };
    return { done: promise, subscriptionEnded: promise, stop };
  }

  async close(): Promise<void> {}

  /** Creates the batch if it is missing. */
  batch(id: BatchId): MemoryBatch {
    const batch = this.#batches.get(keyOf(id)) ?? new MemoryBatch(id);
    this.#batches.set(keyOf(id), batch);
    return batch;
  }

  /** Returns the job that holds an idempotency key. */
  find({ queue, idempotencyKey }: Partial<JobMessage>): SentJob | undefined {
    return this.sent.find(
      (job) =>
        job.message.queue === queue &&
        job.message.idempotencyKey === idempotencyKey &&
        !this.forgotten.has(job),
    );
  }

  async *#list(queue: string, name: string, state: string) {
    for (const job of this.sent) {
      if (job.message.queue !== queue || job.name !== name || job.state !== state) continue;
      if (this.deadLetters.get(job)?.state === "completed") continue;
      const { id, tenant, message, error } = job;
      yield { id, tenant, payload: message.payload, ...(error && { error }) };
    }
  }
}

function deadLetterJob(followUp: string, { name, message }: SentJob, error: string): JobMessage {
  const { queue, fairnessKey, payload: args } = message;
  const ofApplication = Object.entries(message.headers).filter(([it]) => !OWN_HEADER.test(it));
  const headers = { ...Object.fromEntries(ofApplication), [JOB_HEADER]: followUp };
  const payload = `{"name":${JSON.stringify(name)},"args":${args},"error":${JSON.stringify(error)}}`;
  return { queue, fairnessKey, headers, payload };
}

const keyOf = ({ queue, tenant, name }: BatchId) => JSON.stringify([queue, tenant, name]);

async function needsBroker(): Promise<never> {
  throw new TandaError("TestJobs has no lower-level clients; test this code with a broker");
}
