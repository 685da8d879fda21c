// What a report says, wherever it is stored.

import { TandaError } from "../core/errors.js";
import type { Cancellation } from "../fila/cancellation.js";
import type { Reference } from "./keys.js";
import type { CancelJobOptions, JobReport, JobStatus } from "./model.js";

/** Where the reports are: in a broker, or in memory for tests. */
export interface ReportStore {
  read(job: Reference): Promise<JobReport>;
  /** Returns the final report. */
  watch(job: Reference, watcher: Watcher): Promise<JobReport>;
  cancel(job: Reference, options: CancelJobOptions): Promise<boolean>;
}

export interface Watcher {
  /** Ends the watch with its reason. */
  stop: Cancellation;
  /** Receives the reports before the final one, which may repeat. */
  onReport(report: JobReport): void;
  /** Receives an error after which the watch continues. */
  onRetry(error: unknown): void;
}

/** `Jobs.result` has found a failed job. */
export class JobFailedError extends TandaError {
  override name = "JobFailedError";
  /** The job's last error. */
  readonly reason: string;

  /** @internal */
  constructor(reason: string) {
    super(`the job has failed: ${reason}`);
    this.reason = reason;
  }
}

/** `Jobs.result` has found a cancelled job. */
export class JobCancelledError extends TandaError {
  override name = "JobCancelledError";
}

/** A job or a part has no stored result, or its report has gone. The message says why. */
export class NoResultError extends TandaError {
  override name = "NoResultError";
}

/** A report as the broker sends it. */
export type ReportResponse = Pick<JobReport, "state"> & {
  [Field in "id" | "progress" | "parts" | "result" | "error"]?: JobReport[Field] | null;
} & { result_error?: string | null };

/** Omits the fields without a value, but keeps a result that is `null`. */
export function toReport(response: ReportResponse): JobReport {
  const { state, id, progress, parts, result, result_error: resultError, error } = response;
  const report: JobReport = { state };
  if (id != null) report.id = id;
  if (progress != null) report.progress = progress;
  if (parts != null) report.parts = parts;
  if (resultError != null) report.resultError = resultError;
  else if (state === "completed") report.result = result ?? null;
  if (error != null) report.error = error;
  return report;
}

export function isFinal({ state }: JobStatus): boolean {
  return state !== "waiting" && state !== "running";
}

export function statusOf({ state, id, error }: JobReport): JobStatus {
  return { state, ...(id && { id }), ...(error && { error }) };
}

/** Returns the JSON of a final report's result. */
export function resultOf({ state, result, resultError, error = "" }: JobReport): unknown {
  if (state === "failed") throw new JobFailedError(error);
  if (state === "cancelled") throw new JobCancelledError("the job was cancelled");
  if (state !== "completed") {
    const advice = "send it with track, and read its result within the queue's result-retention";
    throw new NoResultError(`the job is ${state}; ${advice}`);
  }
  if (resultError === undefined) return result;
  throw new NoResultError(`the job has completed without a result: ${resultError}`);
}
