import type { BatchId } from "../jobs/batch.js";
import type { JobBatch } from "../management/model.js";
import type { SentJob } from "./memory.js";

const isPending = ({ state }: SentJob) => state === "waiting" || state === "running";

/** A batch of `TestJobs`. Its counts follow from the states of its jobs. */
export class MemoryBatch {
  readonly jobs: SentJob[] = [];
  final: SentJob | undefined;
  always = false;
  isClosed = false;
  isCancelled = false;

  readonly #id: BatchId;

  constructor(id: BatchId) {
    this.#id = id;
  }

  counts(): JobBatch {
    const count = (state: SentJob["state"]) => this.jobs.filter((it) => it.state === state).length;
    const total = this.jobs.length;
    const pending = this.jobs.filter(isPending).length;
    const completed = count("completed");
    let state: JobBatch["state"] = "finished";
    if (this.isCancelled) state = "cancelled";
    else if (!this.isClosed) state = "open";
    else if (pending > 0) state = "closed";
    else if (this.final && !this.always && completed < total) state = "failed";
    const ended = { completed, failed: count("failed"), removed: count("cancelled") };
    const { name, tenant: fairnessKey } = this.#id;
    const rest = { createdAt: 0, finalJob: null, changed: false };
    return { name, fairnessKey, state, total, pending, ...ended, ...rest };
  }

  cancel(): boolean {
    const jobs = this.final ? [...this.jobs, this.final] : this.jobs;
    const pending = jobs.filter(isPending);
    for (const job of pending) job.state = "cancelled";
    const isChanged = !this.isCancelled && (pending.length > 0 || jobs.length === 0);
    this.isCancelled ||= isChanged;
    return isChanged;
  }

  /** Gives the final job its headers, if it may run now. */
  releaseFinalJob(): boolean {
    const counts = this.counts();
    if (!this.final || counts.state !== "finished") return false;
    const { message } = this.final;
    const headers = {
      ...message.headers,
      "x-batch": this.#id.name,
      "x-batch-queue": this.#id.queue,
      "x-batch-completed": `${counts.completed}`,
      "x-batch-failed": `${counts.failed}`,
      "x-batch-removed": `${counts.removed}`,
    };
    this.final.message = { ...message, headers };
    return true;
  }
}
