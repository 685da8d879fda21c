// The values that `defineJob` and `Jobs` take and return.

import type { Abortable, ClientOptions, TlsOptions } from "../core/options.js";
import type { WorkOptions } from "../fila/consumer.js";
import type { Delivery } from "../fila/delivery.js";
import type { Key, Sent } from "../fila/model.js";
import type { JobBatch, ScheduleSpec } from "../management/model.js";
import type { Continuation } from "./continuation.js";
import type { JobDefinition } from "./definition.js";
import type { StandardSchema } from "./schema.js";

/** The options of `defineJob`. A sender passes `Input`, and the handler receives `Args`. */
export interface JobOptions<Input, Args = Received<Input>> {
  /** Default: `jobs`. */
  queue?: string;
  /** Validates the arguments, as JSON has encoded them, before each send and each run. */
  schema?: StandardSchema<Input, Args>;
  /** The job fails for good after this many runs, or at an operator's lower `max-attempts`. */
  attempts?: number;
  /** The retry delay doubles, and jitter shortens it by up to half. Default: the queue's delay. */
  backoff?: { initialMs: number; maxMs: number };
  /** The time limit of each run. Default: the worker's `timeoutMs`. */
  timeoutMs?: number;
  /** Workers also run the jobs that were sent under these names. */
  formerNames?: readonly string[];
  /**
   * Workers ignore these arguments, or nested fields such as `address.zip`. A job with any other
   * that the schema lacks waits for a newer worker.
   */
  formerArguments?: readonly string[];
  /**
   * A tenant's jobs with the same key run one at a time, and only the latest one runs next. The
   * callback gets the same arguments as the handler.
   */
  unique?: (args: Args) => Key;
  /** The broker sends this job of the same queue for each one that fails for good or expires. */
  onDeadLetter?: JobDefinition<DeadLetter<never>, unknown>;
}

/** The arguments of a job for `onDeadLetter`. */
export interface DeadLetter<Args = unknown> {
  /** The name of the job that has failed. */
  name: string;
  /** Its arguments as JSON, or `null` if they are too large or no JSON. */
  args: Args | null;
  error: string;
}

/** What a handler may return. `void` is for one that settles its delivery, as by `postpone`. */
// biome-ignore lint/suspicious/noConfusingVoidType: `postpone` returns `Promise<void>`.
export type Returnable<T> = Awaitable<T | Continuation | void>;

type Awaitable<T> = T | PromiseLike<T>;

/** What a handler gets without a schema: Temporal's values as text, and objects without methods. */
export type Received<T> = T extends { readonly [Symbol.toStringTag]: `Temporal.${string}` }
  ? string
  : T extends string | number | boolean
    ? T
    : T extends readonly unknown[]
      ? { [K in keyof T]: Received<T[K]> }
      : T extends object
        ? { [K in keyof T as IsMethod<T[K]> extends true ? never : K]: Received<T[K]> }
        : T;

/** For `any`, the result is `boolean`. */
type IsMethod<T> = T extends (...args: never) => unknown ? true : false;

/** The options of `Jobs`. */
export interface JobsOptions extends Pick<ClientOptions, "token" | "log" | "onStatus"> {
  /**
   * The HTTP listeners, as `http[s]://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX]`. A
   * password without a user is an API key. Default: `TANDA_URL`, or `http://127.0.0.1:15672`.
   */
  url?: string;
  /** Default: `TANDA_API_KEY`, unless there is another login. */
  apiKey?: string;
  vhost?: string;
  tls?: TlsOptions;
  /**
   * The `host:port` of the Fila listeners, for a broker that refuses HTTP upgrades. The client uses
   * TLS for them if `tls` is set or the URL has `https`.
   */
  addresses?: readonly string[];
  /** The client's name in lists of connections and in histories. Default: `HOST:PID`. */
  name?: string;
  /**
   * How long a call waits for a connection, or for a cluster's leader. For a send, this includes
   * the request for the queue's settings and the creation of the queue. Default: 10,000.
   */
  waitMs?: number;
  /** The first middleware is the outermost. */
  middleware?: readonly Middleware[];
}

/** The options of one job. An option that the queue would ignore fails the send. */
export interface MessageOptions {
  /** `""` means no tenant. Default: the tenant of the handler that sends the job. */
  tenant?: Key;
  delayMs?: number;
  /** From 0 to 255; a higher one runs first. */
  priority?: number;
  /** The job expires after this time. */
  ttlMs?: number;
  /** What the job counts as in throttles that count cost. */
  cost?: number;
  /** The queue drops a later job with the same name, tenant and key, within its `dedup-window`. */
  idempotencyKey?: Key;
  headers?: Record<string, string>;
}

/** The options of `Jobs.prepare`. */
export interface PrepareOptions extends MessageOptions {
  /** The broker keeps a report. `Jobs.send` and `JobDefinition.handleOf` return its handle. */
  track?: boolean;
}

/** The options of `Jobs.send`. */
export interface SendOptions extends PrepareOptions, Abortable {}

/** A job that was sent with `track`. */
export interface Tracked extends Sent {
  /** Any SDK can use this text to find the job. */
  handle: string;
}

/** A job as a Fila message. It survives `JSON.stringify`, so an outbox can store it. */
export interface JobMessage {
  queue: string;
  /** The arguments as JSON. */
  payload: string;
  /** `tanda-job` has the job's name. */
  headers: Record<string, string>;
  /** The tenant. */
  fairnessKey?: string;
  idempotencyKey?: string;
  delayMs?: number;
}

/** A job for `Jobs.sendMany` or `Job.continueWith`. `JobDefinition.entry` creates it. */
export interface JobEntry {
  readonly definition: JobDefinition<never, unknown>;
  readonly args: unknown;
  readonly options: SendOptions;
}

/** The options of `Jobs.sendBatch`. */
export interface BatchOptions<Input, Final> extends Omit<MessageOptions, "idempotencyKey"> {
  /** With a key for each job, the call is safe to repeat. */
  idempotencyKey?: (args: Input) => Key;
  /**
   * The broker sends this job for the same tenant, once all others have completed. With `always`,
   * it also does so if some have failed or were removed.
   */
  final?: { job: JobDefinition<Final, unknown>; args: NoInfer<Final>; always?: boolean };
}

/** The result of `Jobs.batch`. */
export interface NamedBatch {
  /** Returns the state and the counts, or nothing before the first job and after the retention. */
  counts(): Promise<JobBatch | undefined>;
  /**
   * Removes the batch's jobs and its final job, whether they wait, run, or are sent later. The name
   * stays blocked for the queue's `batch-retention`. The result is `false` if the batch was already
   * cancelled, or if it and its final job have ended.
   */
  cancel(): Promise<boolean>;
}

/** How the jobs of a batch have ended. */
export interface FinishedBatch extends Pick<JobBatch, "name" | "completed" | "failed" | "removed"> {
  /**
   * Yields the results of a continuation's parts in their order, decoded by their definition. A
   * missing one gives a `NoResultError`.
   */
  results<Result>(
    job: JobDefinition<never, unknown, unknown, Result>,
  ): AsyncGenerator<Result, void>;
}

/** The options of `Jobs.schedule`. Pass `cron` or `everyMs`. */
export interface ScheduleOptions
  extends Omit<ScheduleSpec, "message">,
    Omit<MessageOptions, "delayMs" | "idempotencyKey"> {}

/** An item of the list for `Jobs.setSchedules`. `JobDefinition.scheduleEntry` creates it. */
export interface ScheduleEntry {
  readonly definition: JobDefinition<never, unknown>;
  readonly name: string;
  readonly args: unknown;
  readonly options: ScheduleOptions;
}

/** The options of `Jobs.start`. They apply to each queue. */
export type JobWorkerOptions = Omit<WorkOptions, "signal">;

/** One run of a job. */
export interface Job {
  /** The ID that `send` has returned. */
  readonly id: string;
  /** The current name of the definition. */
  readonly name: string;
  /** Empty if the job has no tenant. */
  readonly tenant: string;
  /** 1 for the first run. */
  readonly attempt: number;
  /** Whether a failure of this run fails the job for good. */
  readonly isLastAttempt: boolean;
  /** The batch whose final job this is. */
  readonly batch: FinishedBatch | undefined;
  /** Aborted after `timeoutMs`, a lost lease, or the grace period of a shutdown. */
  readonly signal: AbortSignal;
  /** Values that the middleware and the handler share. Each run starts with an empty object. */
  readonly context: Record<string, unknown>;
  /** The message, with its `headers` and methods such as `postpone` and `coolDown`. */
  readonly delivery: Delivery;
  /**
   * Shows up to 1,024 bytes of JSON in the report of a tracked job. The call does not wait, and the
   * worker sends the latest value at most ten times a second.
   */
  progress(value: unknown): void;
  /**
   * Return this from the handler. The worker then sends the parts, which share one queue, and the
   * broker sends `final` once all have completed. They get this job's tenant, and the final job's
   * result becomes this job's.
   */
  continueWith(parts: Iterable<JobEntry>, final: JobEntry): Continuation;
}

/** A definition with the function that runs it. `JobDefinition.handle` creates it. */
export interface JobHandler {
  readonly definition: JobDefinition<never, unknown>;
  /** Decodes the arguments, and calls the function, or `postpone` for an unknown argument. */
  run(job: Job, postpone?: (reason: string) => unknown): unknown;
}

/** Wraps each send and each run. A method must pass on the result or the error of `next`. */
export interface Middleware {
  /**
   * `next` takes the message, or a copy with further headers or another tenant. For `Jobs.prepare`,
   * a schedule or a final job, it sends nothing, and returns an empty `id`. A schedule takes only
   * the tenant from the changed message.
   */
  send?(message: JobMessage, next: (message: JobMessage) => Promise<Sent>): Promise<Sent>;
  /** `next` decodes the arguments and runs the handler. */
  run?(job: Job, next: () => Promise<void>): Promise<void>;
}

/** What `Jobs.status` has found. */
export interface JobStatus {
  /** `unknown` means that the queue has forgotten the job, or has never had it. */
  state: "waiting" | "running" | "completed" | "failed" | "cancelled" | "unknown";
  id?: string;
  /** Why the job has failed. */
  error?: string;
}

/** What `Jobs.inspect` has found. An integer that a number would round is a `bigint`. */
export interface JobReport extends JobStatus {
  /** The latest value of the running attempt. */
  progress?: unknown;
  /** The counts of the job's continuation. */
  parts?: PartCounts;
  /** The handler's return value as JSON, if the job has completed without a `resultError`. */
  result?: unknown;
  /** Why a completed job has no result. */
  resultError?: string;
}

/** The parts of a continuation. `total` is the sum of the other counts. */
export type PartCounts = Pick<JobBatch, "total" | "pending" | "completed" | "failed" | "removed">;

/** The options of `Jobs.wait`. */
export interface WaitOptions extends Abortable {
  /** After this time, the call throws a `WaitTimeoutError`. */
  timeoutMs: number;
}

/** The options of `Jobs.result`. */
export interface ResultOptions<Result> extends WaitOptions {
  /** The definition that decodes the result. Without it, the call returns the report's JSON. */
  job?: JobDefinition<never, unknown, unknown, Result>;
}

/** The options of `Jobs.cancel`. */
export interface CancelJobOptions {
  /** Also cancels a running job. */
  force?: boolean;
  /** Frees the job's idempotency key, so that a send with that key is no longer a duplicate. */
  forgetKey?: boolean;
}

/** The options of `Jobs.list`. */
export interface ListOptions {
  /** The most jobs to return. Default: 1,000. */
  limit?: number;
}

/** A job in a list. */
export interface ListedJob<Args> {
  id: string;
  tenant: string;
  /** `undefined` if the arguments cannot be decoded. */
  args: Args | undefined;
  /** Why the job failed. */
  error?: string;
}

/** The limits for all workers of a queue together; see `Jobs.queue`. */
export interface QueueLimits {
  /** At most `limit` jobs start in any period of `perMs`. By default, `each` is `"queue"`. */
  rate?: { limit: number; perMs: number; each?: "queue" | "tenant" };
  /** The most jobs of one tenant that run at a time. */
  runningPerTenant?: number;
}
