import { Condition } from "../core/async.js";
import type { Lease } from "../fila/lease.js";
import { TRACK_HEADER } from "../jobs/headers.js";
import { parseExact } from "../jobs/integers.js";
import type { Reference } from "../jobs/keys.js";
import type { CancelJobOptions, JobReport } from "../jobs/model.js";
import { isFinal, type ReportStore, toReport, type Watcher } from "../jobs/report.js";
import { ManagementError } from "../management/errors.js";
import type { Memory, SentJob } from "./memory.js";

const ERROR_BYTES_MAX = 1024;

/** The reports of `TestJobs`. They follow from the states of its jobs. */
export class MemoryReports implements ReportStore {
  readonly #memory: Memory;
  readonly #changed = new Condition();
  /** The latest run of each job. Its lease has the progress and the result. */
  readonly #runs = new WeakMap<SentJob, Lease>();
  readonly #running = new Map<SentJob, AbortController>();

  constructor(memory: Memory) {
    this.#memory = memory;
  }

  async read(reference: Reference): Promise<JobReport> {
    const job = this.#find(reference);
    return job ? this.#reportOf(job) : { state: "unknown" };
  }

  async watch(reference: Reference, { stop, onReport }: Watcher): Promise<JobReport> {
    for (;;) {
      const changed = this.#changed.wait();
      const report = await stop.race(this.read(reference));
      if (isFinal(report)) return report;
      onReport(report);
      await stop.race(changed);
    }
  }

  async cancel(reference: Reference, { force, forgetKey }: CancelJobOptions): Promise<boolean> {
    const first = this.#find(reference);
    if (!first) return false;
    const { links } = this.#memory.continuations;
    let job = first;
    let batch = links.get(job);
    while (batch?.final && batch.counts().state === "finished") {
      job = batch.final;
      batch = links.get(job);
    }
    if (job.state === "running" && !force) {
      throw new ManagementError(409, "message_leased", "the job is running; pass force");
    }
    if (forgetKey) this.#memory.forgotten.add(first);
    const isPending = !isFinal(job);
    if (isPending) job.state = "cancelled";
    const isChanged = batch?.cancel() || isPending;
    this.onChange();
    return isChanged;
  }

  /** Starts a run. A cancellation of the job aborts the result. */
  onStart(job: SentJob, lease: Lease): AbortController {
    const controller = new AbortController();
    job.state = "running";
    this.#runs.set(job, lease);
    this.#running.set(job, controller);
    lease.observe({ onRevoked() {}, onProgress: () => this.onChange() });
    this.onChange();
    return controller;
  }

  onEnd(job: SentJob): void {
    this.#running.delete(job);
    this.onChange();
  }

  /** Wakes the watches, and aborts the handlers of cancelled jobs. */
  onChange(): void {
    for (const [job, controller] of this.#running) {
      if (job.state === "cancelled") controller.abort();
    }
    this.#changed.notify();
  }

  #reportOf(job: SentJob): JobReport {
    const { id, state } = job;
    const batch = this.#memory.continuations.links.get(job);
    if (!batch?.final || state !== "completed") return this.ownReportOf(job);
    const { state: ofBatch, total, pending, completed, failed, removed } = batch.counts();
    const parts = { total, pending, completed, failed, removed };
    if (ofBatch === "cancelled") return { state: "cancelled", id, parts };
    if (ofBatch === "finished") return { parts, ...this.#reportOf(batch.final), id };
    const part = batch.jobs.find((it) => it.state === "failed");
    return part ? { ...this.ownReportOf(part), id, parts } : { state: "running", id, parts };
  }

  /** Ignores the job's continuation. */
  ownReportOf(job: SentJob): JobReport {
    const { id, state, error } = job;
    const { progress, result } = this.#runs.get(job) ?? {};
    if (state === "running") {
      return toReport({ id, state, progress: progress && parseJson(progress.text) });
    }
    if (state !== "completed") return toReport({ id, state, error: error && cut(error) });
    if (result?.kind === "json") return { id, state, result: parseJson(result.text) };
    return { id, state, resultError: result?.text ?? "the job was acknowledged without a result" };
  }

  #find(reference: Reference): SentJob | undefined {
    const { queue, idempotencyKey } = reference;
    const hasKey = ({ message }: SentJob) =>
      message.queue === queue && message.headers[TRACK_HEADER] === idempotencyKey;
    return this.#memory.find(reference) ?? this.#memory.sent.findLast(hasKey);
  }
}

/** `parseExact` finds a long integer only within a container. */
function parseJson(text: string): unknown {
  return (parseExact(`[${text}]`) as unknown[])[0];
}

export function cut(error: string): string {
  return error.slice(0, new TextEncoder().encodeInto(error, new Uint8Array(ERROR_BYTES_MAX)).read);
}
