import type { Body } from "../core/bytes.js";
import type { FilaClient } from "../fila/client.js";
import type { Sent } from "../fila/model.js";
import type { Runnable } from "../fila/run.js";
import type { Management } from "../management/client.js";
import type { JobBatch } from "../management/model.js";
import type { Batch, BatchId } from "./batch.js";
import type { ContinuationStore } from "./continuation.js";
import type { Dispatcher } from "./dispatcher.js";
import type { JobMessage, JobWorkerOptions, QueueLimits } from "./model.js";
import type { ReportStore } from "./report.js";
import type { Change } from "./schedules.js";

export interface StoredJob {
  id: string;
  tenant: string;
  payload: Body;
  error?: string;
}

/** Where `Jobs` keeps its jobs: in a broker, or in memory for tests. */
export interface Backend {
  readonly management: Management;
  readonly reports: ReportStore;
  readonly continuations: ContinuationStore;
  readonly scheduler: {
    set(change: Change): Promise<void>;
    /** Also deletes the application's other schedules, and returns their names. */
    setList(application: string, changes: readonly Change[]): Promise<string[]>;
  };
  readonly lookup: {
    list(queue: string, name: string, state: "waiting" | "failed"): AsyncIterable<StoredJob>;
  };
  /** What the application has declared, by queue. */
  readonly limits: Map<string, QueueLimits>;
  applyLimits(): Promise<void>;
  client(): Promise<FilaClient>;
  send(message: JobMessage, signal?: AbortSignal): Promise<Sent>;
  /** Returns the state of the batch after its close. */
  sendBatch(batch: Batch): Promise<JobBatch["state"]>;
  batchCounts(batch: BatchId): Promise<JobBatch | undefined>;
  cancelBatch(batch: BatchId): Promise<boolean>;
  /** Resolves once the worker has subscribed. `signal` ends the wait for that. */
  work(dispatcher: Dispatcher, options: JobWorkerOptions, signal: AbortSignal): Promise<Runnable>;
  close(timeoutMs: number): Promise<void>;
}
