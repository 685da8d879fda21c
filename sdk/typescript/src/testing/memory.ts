import { randomUUID } from "node:crypto";
import { TandaError } from "../core/errors.js";
import { JOB_HEADER } from "../fila/message.js";
import type { Sent } from "../fila/model.js";
import type { Runnable } from "../fila/run.js";
import type { Backend, ExistingSchedule } from "../jobs/backend.js";
import type { Batch } from "../jobs/batch.js";
import type { Dispatcher } from "../jobs/dispatcher.js";
import { parseExact } from "../jobs/integers.js";
import type { JobMessage, JobStatus, QueueLimits } from "../jobs/model.js";
import { APPLICATION_HEADER, type Change, conflictOf } from "../jobs/schedules.js";
import { Management } from "../management/client.js";
import { ManagementError } from "../management/errors.js";
import type { ScheduleSpec } from "../management/model.js";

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
  readonly limits = new Map<string, QueueLimits>();
  /** For each failed job, its copy that a handler of `NAME.dlq` gets. */
  readonly deadLetters = new Map<SentJob, SentJob>();
  readonly dispatchers = new Set<Dispatcher>();
  /** The jobs whose idempotency keys are free again. */
  readonly #forgotten = new WeakSet<SentJob>();

  readonly lookup: Backend["lookup"] = {
    status: async (reference) => {
      const job = this.#find(reference);
      if (!job) return { state: "unknown" };
      return { state: job.state, id: job.id, ...(job.error && { error: job.error }) };
    },
    cancel: async (reference, { force, forgetKey }) => {
      const job = this.#find(reference);
      if (job?.state === "running" && !force) {
        throw new ManagementError(409, "message_leased", "the job is running; pass force");
      }
      if (job && forgetKey) this.#forgotten.add(job);
      if (job?.state !== "waiting" && job?.state !== "running") return false;
      job.state = "cancelled";
      return true;
    },
    list: (queue, name, state) => this.#list(queue, name, state),
  };

  readonly management = new Management({ request: needsBroker }, {});
  readonly client = needsBroker;

  async send(message: JobMessage): Promise<Sent> {
    const original = message.idempotencyKey && this.#find(message);
    if (original) return { id: original.id, duplicate: true };
    const id = randomUUID();
    const { headers, fairnessKey: tenant = "", payload } = message;
    const name = headers[JOB_HEADER] ?? "";
    this.sent.push({ id, name, tenant, args: parseExact(payload), state: "waiting", message });
    return { id, duplicate: false };
  }

  async sendBatch(batch: Batch): Promise<void> {
    for (const message of batch.messages) await batch.send(message);
    const { final } = batch;
    if (final) await this.send(final);
  }

  async schedule(change: Change): Promise<void> {
    const { name, message: job, times } = change;
    const old = this.schedules.get(name)?.job;
    const application = job.headers[APPLICATION_HEADER];
    const isSameList = application && application === old?.headers[APPLICATION_HEADER];
    const conflict = old?.queue === job.queue && !isSameList && conflictOf(old, change);
    if (conflict) {
      const problem = `the schedule "${name}" ${conflict}; use another name`;
      throw new ManagementError(409, "schedule_taken", problem);
    }
    this.schedules.set(name, { ...times, job });
  }

  async existingSchedules(): Promise<ExistingSchedule[]> {
    return Array.from(this.schedules, ([name, { job }]) => ({
      queue: job.queue,
      name,
      message: job,
    }));
  }

  fail(job: SentJob, error: string): void {
    Object.assign(job, { state: "failed", error });
    const { queue } = job.message;
    const headers = {
      ...job.message.headers,
      "x-dead-letter-reason": "rejected",
      "x-dead-letter-source": queue,
      "x-dead-letter-error": error,
    };
    const message = { ...job.message, queue: `${queue}.dlq`, headers };
    this.deadLetters.set(job, { ...job, state: "waiting", message });
  }

  async applyLimits(): Promise<void> {}

  async checkOptions(): Promise<void> {}

  async deleteSchedule(queue: string, name: string): Promise<void> {
    if (this.schedules.get(name)?.job.queue === queue) this.schedules.delete(name);
  }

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

  #find({ queue, idempotencyKey }: Partial<JobMessage>): SentJob | undefined {
    return this.sent.find(
      (job) =>
        job.message.queue === queue &&
        job.message.idempotencyKey === idempotencyKey &&
        !this.#forgotten.has(job),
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

async function needsBroker(): Promise<never> {
  throw new TandaError("TestJobs has no lower-level clients; test this code with a broker");
}
