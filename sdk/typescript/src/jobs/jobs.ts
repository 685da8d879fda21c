import { Condition, noop, settledWithin } from "../core/async.js";
import { toBytes } from "../core/bytes.js";
import { ClosedError, integer } from "../core/errors.js";
import { Log } from "../core/log.js";
import type { Abortable, CloseOptions } from "../core/options.js";
import {
  ABORTABLE,
  checkClientOptions,
  checkOptions,
  type Known,
} from "../core/unknown-options.js";
import type { FilaClient } from "../fila/client.js";
import { WORKER_OPTIONS } from "../fila/consumer.js";
import type { Key, Sent } from "../fila/model.js";
import { runWorkers } from "../fila/run.js";
import type { Management } from "../management/client.js";
import type { Backend } from "./backend.js";
import { Batch, BatchCancelledError } from "./batch.js";
import { BatchJobs } from "./batch-jobs.js";
import { Broker } from "./broker.js";
import { Continuations } from "./continuation.js";
import { type JobDefinition, tenantOf, UNIQUE_HEADER, uniqueQueues } from "./definition.js";
import { Dispatcher } from "./dispatcher.js";
import { parseHandle } from "./keys.js";
import { validLimits } from "./limits.js";
import { sendInWindows } from "./many.js";
import type * as model from "./model.js";
import { MESSAGE_OPTIONS, PREPARE_OPTIONS, SCHEDULE_OPTIONS } from "./options.js";
import { resultOf, statusOf } from "./report.js";
import { type Change, checkList } from "./schedules.js";
import { tenantIn, withTenant } from "./scope.js";
import { Sender } from "./sender.js";
import { changesOf, finalReport } from "./waiting.js";
import { JobWorker } from "./worker.js";

const OPTIONS: Known<model.JobsOptions> = {
  url: true,
  apiKey: true,
  token: true,
  vhost: true,
  tls: true,
  addresses: true,
  name: true,
  middleware: true,
  log: true,
  onStatus: true,
  waitMs: true,
};
const SEND_OPTIONS: Known<model.SendOptions> = { ...PREPARE_OPTIONS, signal: true };
const WAIT_OPTIONS: Known<model.WaitOptions> = { timeoutMs: true, signal: true };
const BATCH_OPTIONS: Known<model.BatchOptions<never, never>> = { ...MESSAGE_OPTIONS, final: true };

/** Sends and runs named jobs. It connects at first use, and creates the queues that are missing. */
export class Jobs {
  readonly #backend: Backend;
  readonly #middleware: readonly model.Middleware[];
  readonly #sender: Sender;
  readonly #log: Log;
  readonly #workers = new Set<JobWorker>();
  readonly #sendEnded = new Condition();
  #sends = 0;
  #closing = false;

  constructor(options?: model.JobsOptions);
  /** @internal */
  constructor(options: model.JobsOptions, backend: Backend);
  constructor(options: model.JobsOptions = {}, backend?: Backend) {
    if (typeof options !== "object") {
      throw new TypeError(`the options have the type ${typeof options}; pass { url }`);
    }
    this.#log = new Log(options.log);
    checkClientOptions("Jobs", options, OPTIONS);
    this.#middleware = [...(options.middleware ?? [])];
    this.#backend = backend ?? new Broker(options, this.#log);
    this.#sender = new Sender(this.#backend, this.#middleware);
  }

  /** The management client, with the same hosts and login. */
  get management(): Management {
    return this.#backend.management;
  }

  /** Returns the Fila client, which `close` closes. */
  client(): Promise<FilaClient> {
    return this.#backend.client();
  }

  /**
   * Declares the limits for all workers of a queue together, without I/O. A missing queue is
   * created with them. Only `applyQueues` changes an existing queue.
   */
  queue(name: string, limits: model.QueueLimits = {}): void {
    if (this.#backend.limits.has(name)) {
      throw new TypeError(`the queue "${name}" already has limits; declare it once`);
    }
    this.#backend.limits.set(name, validLimits(name, limits));
  }

  /**
   * Gives each declared queue its limits, and creates those that are missing. It removes no limit,
   * and changes no other setting. Call this in a deployment, and not in a worker.
   */
  applyQueues(): Promise<void> {
    return this.#sending(() => this.#backend.applyLimits());
  }

  /** Sends a job, and resolves once it is on disk. */
  send<Input>(
    job: JobDefinition<Input, unknown>,
    args: NoInfer<Input>,
    options: model.SendOptions & { track: true },
  ): Promise<model.Tracked>;
  send<Input>(
    job: JobDefinition<Input, unknown>,
    args: NoInfer<Input>,
    options?: model.SendOptions,
  ): Promise<Sent>;
  send<Input>(job: JobDefinition<Input, unknown>, args: Input, options: model.SendOptions = {}) {
    return this.#sending(async () => {
      checkOptions("send", options, SEND_OPTIONS);
      const built = job.validMessage(args, options);
      const message = built instanceof Promise ? await built : built;
      return await (options.track
        ? this.#sender.sendTracked(message, options.signal)
        : this.#sender.send(message, options.signal));
    });
  }

  /**
   * Sends the jobs in windows of 256, and returns their results in order. It stops after the first
   * window in which a send fails, and throws a `SendManyError` that says which jobs were stored.
   */
  sendMany(entries: Iterable<model.JobEntry>): Promise<(Sent & Partial<model.Tracked>)[]> {
    const send = (it: model.JobEntry) => {
      if (it?.definition) return this.send(it.definition, it.args as never, it.options);
      throw new TypeError("a job has no definition; pass the result of job.entry");
    };
    return this.#sending(() => sendInWindows(entries, send));
  }

  /** Passes a job through the middleware, and returns its message for an outbox. */
  async prepare<Input>(
    job: JobDefinition<Input, unknown>,
    args: NoInfer<Input>,
    options: model.PrepareOptions = {},
  ): Promise<model.JobMessage> {
    checkOptions("prepare", options, PREPARE_OPTIONS);
    return this.#sender.prepare(await job.validMessage(args, options));
  }

  /** Sends the result of `prepare`. The middleware runs, but a message with a tenant keeps it. */
  async sendMessage(message: model.JobMessage, options: Abortable = {}): Promise<Sent> {
    checkOptions("sendMessage", options, ABORTABLE);
    const { signal } = options;
    return this.#sending(() => {
      // The relay of an outbox may not have the definition.
      if (UNIQUE_HEADER in message.headers) uniqueQueues.add(message.queue);
      return this.#sender.relay(message, signal);
    });
  }

  /**
   * Sends one job for each item, and closes their batch. After a failed send, it stays open. A
   * cancelled name gives a `BatchCancelledError`.
   */
  sendBatch<Input, Final>(
    job: JobDefinition<Input, unknown>,
    name: string,
    items: Iterable<NoInfer<Input>>,
    options: model.BatchOptions<NoInfer<Input>, Final> = {},
  ): Promise<void> {
    return this.#sending(async () => {
      checkOptions("sendBatch", options, BATCH_OPTIONS);
      checkOptions("final", options.final, { job: true, args: true, always: true });
      const tenant = tenantOf(options.tenant);
      const messages = new BatchJobs();
      for (const args of items) {
        const idempotencyKey = options.idempotencyKey?.(args);
        const built = job.validMessage(args, { ...options, tenant, idempotencyKey });
        messages.push(built instanceof Promise ? await built : built, idempotencyKey);
      }
      const last = options.final;
      const final = last && (await this.prepare(last.job, last.args, { tenant }));
      const contents = { queue: job.queue, name, tenant, messages, final, always: !!last?.always };
      const state = await this.#backend.sendBatch(new Batch(contents, this.#sender));
      if (state === "cancelled") throw new BatchCancelledError(name);
    });
  }

  /** Returns the batch `name` in the queue of `job`, without I/O. `tenant` is `""` for none. */
  batch(
    job: JobDefinition<never, unknown>,
    name: string,
    options: { tenant: Key },
  ): model.NamedBatch {
    checkOptions("batch", options, { tenant: true });
    // A default could cancel another batch, and report success.
    if (options?.tenant == null) throw new TypeError('the tenant is missing; pass "" for none');
    const id = { queue: job.queue, name, tenant: tenantOf(options.tenant) };
    return {
      counts: () => this.#backend.batchCounts(id),
      cancel: () => this.#backend.cancelBatch(id),
    };
  }

  /**
   * Creates or changes the schedule `name`. An application can call this at every start. A queue's
   * schedules share their names, and the call fails if another tenant or job has this one.
   */
  schedule<Input>(
    job: JobDefinition<Input, unknown>,
    name: string,
    args: NoInfer<Input>,
    options: model.ScheduleOptions,
  ): Promise<void> {
    return this.#sending(async () =>
      this.#backend.scheduler.set(await this.#toChange({ definition: job, name, args, options })),
    );
  }

  /**
   * Sets all schedules of an application. Call this in a deployment, and not in a worker.
   *
   * The call deletes the schedules that an earlier call with this `application` has set and the
   * list lacks, and returns their names. It adopts a schedule of no application that has the same
   * name and job, and no other tenant. Any other schedule with a listed name fails the call before
   * it changes anything. Repeating the call neither skips nor repeats an occurrence.
   */
  setSchedules(application: string, schedules: Iterable<model.ScheduleEntry>): Promise<string[]> {
    return this.#sending(async () => {
      const entries = [...schedules];
      if (!entries.every((it) => it?.definition)) {
        throw new TypeError("a schedule has no definition; pass the result of job.scheduleEntry");
      }
      const changes = await Promise.all(entries.map((it) => this.#toChange(it)));
      checkList(application, changes);
      return this.#backend.scheduler.setList(application, changes);
    });
  }

  /** Returns the report of a tracked job, until the queue's `result-retention` after its end. */
  async inspect(handle: string): Promise<model.JobReport> {
    return this.#backend.reports.read(parseHandle(handle));
  }

  /** Like `inspect`, but returns only the state, the ID and the error. */
  async status(handle: string): Promise<model.JobStatus> {
    return statusOf(await this.inspect(handle));
  }

  /**
   * Yields the present report of a tracked job, and then each change up to the final state, also
   * through an outage. A slow reader gets only the latest report.
   */
  watch(handle: string, options: Abortable = {}): AsyncGenerator<model.JobReport, void> {
    checkOptions("watch", options, ABORTABLE);
    return changesOf(this.#backend.reports, parseHandle(handle), options.signal);
  }

  /**
   * Returns the final status of a tracked job, whose state may be `unknown`. The call outlasts an
   * outage. After `timeoutMs`, it throws a `WaitTimeoutError`, and the job continues.
   */
  async wait(handle: string, options: model.WaitOptions): Promise<model.JobStatus> {
    checkWaitOptions("wait", options, WAIT_OPTIONS);
    return statusOf(await finalReport(this.#backend.reports, parseHandle(handle), options));
  }

  /**
   * Waits as `wait` does, and returns the handler's return value. It throws a `JobFailedError`, a
   * `JobCancelledError` or a `NoResultError` if there is none.
   */
  async result<Result = unknown>(
    handle: string,
    options: model.ResultOptions<Result>,
  ): Promise<Result> {
    checkWaitOptions("result", options, { ...WAIT_OPTIONS, job: true });
    const json = resultOf(await finalReport(this.#backend.reports, parseHandle(handle), options));
    return options.job ? options.job.results.decode(json) : (json as Result);
  }

  /**
   * Removes a tracked job with its continuation, and returns `false` if nothing was left. A running
   * job needs `force`, but running parts do not.
   */
  async cancel(handle: string, options: model.CancelJobOptions = {}): Promise<boolean> {
    checkOptions("cancel", options, { force: true, forgetKey: true });
    return this.#backend.reports.cancel(parseHandle(handle), options);
  }

  /** Returns the waiting or the failed jobs of a definition, of all tenants. */
  async list<Args>(
    job: JobDefinition<never, Args>,
    state: "waiting" | "failed",
    options: model.ListOptions = {},
  ): Promise<model.ListedJob<Args>[]> {
    checkOptions("list", options, { limit: true });
    const { limit = 1000 } = options;
    if (state !== "waiting" && state !== "failed") {
      throw new TypeError(`the state is ${JSON.stringify(state)}; use "waiting" or "failed"`);
    }
    integer("limit", limit, 1);
    const found: model.ListedJob<Args>[] = [];
    for (const name of job.names) {
      for await (const { payload, ...rest } of this.#backend.lookup.list(job.queue, name, state)) {
        const args = await job.decode(toBytes(payload)).catch(() => undefined);
        if (found.push({ ...rest, args }) === limit) return found;
      }
    }
    return found;
  }

  /** Starts to run jobs in the background. If the broker is down, the worker waits for it. */
  start(handlers: readonly model.JobHandler[], options: model.JobWorkerOptions = {}): JobWorker {
    checkOptions("start", options, WORKER_OPTIONS);
    if (this.#closing) throw new ClosedError();
    if (handlers.length === 0) throw new TypeError("the list of handlers is empty; pass one");
    const starters = this.dispatchers(handlers).map(
      (it) => (signal: AbortSignal) => this.#backend.work(it, options, signal),
    );
    const worker = new JobWorker(starters, (error) => {
      if (options.onError) this.#log.callBack("onError", () => options.onError?.(error));
      else this.#log.write("the worker cannot start", error);
    });
    this.#workers.add(worker);
    void worker.done.catch(noop).then(() => this.#workers.delete(worker));
    return worker;
  }

  /**
   * Runs jobs until a signal stops them, as `runWorkers` does, and rejects if the worker fails.
   * Running jobs then get `graceMs` to finish, by default 30,000.
   */
  async run(
    handlers: readonly model.JobHandler[],
    given: model.JobWorkerOptions & Abortable & { graceMs?: number } = {},
  ): Promise<void> {
    checkOptions("run", given, { ...WORKER_OPTIONS, graceMs: true, signal: true });
    const { graceMs, signal, ...options } = given;
    await runWorkers([this.start(handlers, options)], { timeoutMs: graceMs, signal });
  }

  /** Stops the workers, waits for the sends that have started, and disconnects. */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions("close", options, { timeoutMs: true });
    const { timeoutMs = 5000 } = options;
    this.#closing = true;
    const deadline = performance.now() + timeoutMs;
    const leftMs = () => Math.max(0, deadline - performance.now());
    await Promise.all(Array.from(this.#workers, (worker) => worker.stop({ timeoutMs })));
    while (this.#sends > 0 && leftMs() > 0) await settledWithin(leftMs(), this.#sendEnded.wait());
    await this.#backend.close(leftMs());
  }

  /** @internal */
  protected dispatchers(handlers: readonly model.JobHandler[]): Dispatcher[] {
    const continuations = new Continuations(this.#backend.continuations, this.#sender);
    return Dispatcher.byQueue(handlers, this.#middleware, this.#log, continuations);
  }

  async #toChange({ definition, name, args, options }: model.ScheduleEntry): Promise<Change> {
    checkOptions("schedule", options, SCHEDULE_OPTIONS);
    const { tenant, priority, ttlMs, cost, headers, ...times } = options;
    const ofJob = { tenant, priority, ttlMs, cost, headers };
    const given = await definition.validMessage(args as never, ofJob);
    // A header such as a trace's belongs to this call, and not to each occurrence.
    const message = withTenant(given, tenantIn(await this.#sender.prepare(given)));
    return { name, message, times, jobNames: definition.names };
  }

  async #sending<T>(work: () => Promise<T>): Promise<T> {
    this.#sends++;
    try {
      return await work();
    } finally {
      if (--this.#sends === 0) this.#sendEnded.notify();
    }
  }
}

function checkWaitOptions(call: string, options: object, known: Record<string, true>): void {
  if (typeof options !== "object") {
    throw new TypeError(`the options have the type ${typeof options}; pass { timeoutMs }`);
  }
  checkOptions(call, options, known);
}
