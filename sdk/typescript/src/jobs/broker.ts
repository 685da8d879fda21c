import { abortable, backoff, noop, sleep } from "../core/async.js";
import { ClosedError, TandaError } from "../core/errors.js";
import { WAIT_MS_DEFAULT } from "../core/link.js";
import type { Log } from "../core/log.js";
import type { FilaClient } from "../fila/client.js";
import type { WorkOptions } from "../fila/consumer.js";
import { toKey } from "../fila/message.js";
import type { Sent } from "../fila/model.js";
import { UpgradeDroppedError } from "../fila/upgrade.js";
import type { Route, Worker } from "../fila/worker.js";
import { Management } from "../management/client.js";
import { isRefusal, isUnavailable } from "../management/errors.js";
import { segment } from "../management/http.js";
import { closeIfComplete, sendJobs, toJobs } from "../management/job-batches.js";
import type { JobBatch } from "../management/model.js";
import type { Backend } from "./backend.js";
import type { Batch, BatchId } from "./batch.js";
import { BrokerContinuations } from "./broker-continuations.js";
import { BrokerReports } from "./broker-reports.js";
import type { Dispatcher } from "./dispatcher.js";
import { Endpoint } from "./endpoint.js";
import { Lookup } from "./lookup.js";
import type { JobMessage, JobsOptions, JobWorkerOptions, QueueLimits } from "./model.js";
import { Queues } from "./queues.js";
import { BrokerSchedules } from "./schedules.js";
import { SendDeadline } from "./send-deadline.js";
import { WorkerGroup } from "./worker-group.js";

/** Keeps jobs in a broker, to which it connects at first use. */
export class Broker implements Backend {
  readonly management: Management;
  readonly lookup: Lookup;
  readonly scheduler: BrokerSchedules;
  readonly reports: BrokerReports;
  readonly continuations: BrokerContinuations;

  readonly limits = new Map<string, QueueLimits>();

  readonly #endpoint: Endpoint;
  readonly #queues: Queues;
  readonly #log: Log;
  readonly #waitMs: number;
  readonly #onStatus: JobsOptions["onStatus"];
  readonly #closed = new AbortController();
  readonly #groups = new Map<string, WorkerGroup>();
  #client: Promise<FilaClient> | undefined;
  /** The result of `#client`. */
  #connected: FilaClient | undefined;
  /** The sends that wait for the connection or for settings. */
  #preparing = 0;

  constructor(options: JobsOptions, log: Log) {
    this.#endpoint = new Endpoint(options);
    this.#queues = new Queues(this.#endpoint, this.limits);
    this.#log = log;
    this.#waitMs = options.waitMs ?? WAIT_MS_DEFAULT;
    this.#onStatus = options.onStatus;
    this.management = new Management(this.#endpoint, { vhost: options.vhost, log: options.log });
    this.lookup = new Lookup(this.#endpoint, this.management, this.#queues);
    this.scheduler = new BrokerSchedules(this.#endpoint, this.management, this.#queues, log);
    this.reports = new BrokerReports(this.#endpoint, this.lookup, this.#closed.signal);
    this.continuations = new BrokerContinuations(this.#endpoint, this.#queues, (queues) =>
      this.#ensureQueues(queues),
    );
  }

  applyLimits(): Promise<void> {
    return this.#queues.applyLimits();
  }

  client(): Promise<FilaClient> {
    const { signal } = this.#closed;
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#client) return this.#client;
    // After a failed connection or a refused login, the next use connects again.
    const forget = () => {
      if (this.#client === client) this.#client = this.#connected = undefined;
    };
    const client: Promise<FilaClient> = this.#endpoint.connect({
      signal,
      onStatus: (status) => {
        if (status.state === "closed") forget();
        this.#endpoint.onStatus(status);
        return this.#onStatus?.(status);
      },
    });
    client.then((it) => {
      this.#connected = it;
    }, forget);
    this.#client = client;
    return client;
  }

  send(message: JobMessage, signal?: AbortSignal): Promise<Sent> {
    const deadline = new SendDeadline(this.#waitMs, this.#closed.signal);
    const send = () => {
      // The usual case avoids the CPU time of further promises. It must not overtake another send.
      const client = this.#preparing === 0 ? this.#connected : undefined;
      const adapted = client?.link.current && this.#queues.adaptFromCache(message);
      return adapted
        ? client.producer.send(adapted, signal && { signal })
        : this.#prepareAndSend(message, deadline, signal);
    };
    return abortable(this.#queues.creating(message.queue, send, deadline), signal);
  }

  async sendBatch(batch: Batch): Promise<JobBatch["state"]> {
    const { queue, name, messages } = batch;
    const { management } = this;
    const queues = this.#queues;
    // A batch with an invalid name could not be closed.
    nameSegment(name);
    await this.#ensureQueues([queue, batch.final?.queue ?? queue]);
    // An older broker would run the final job after a failure.
    if (batch.final && !batch.always) await queues.require(queue, ["has_reports"]);
    const { batch_header: header } = await queues.require(queue, ["batch_header"]);
    // A final job that its queue refuses must fail the call before any job is stored.
    await this.#finalJob(batch);
    // Otherwise the time to start the sends would count against each one's wait for a connection.
    const deadline = new SendDeadline(this.#waitMs, this.#closed.signal);
    await deadline.run(() => this.client(), isUpgradeUnavailable);
    const target = { queue, name, fairnessKey: batch.tenant, header };
    // All jobs have the same options, so only the first window can fail the checks of `toJobs`.
    const send = (window: JobMessage[]) => batch.send(toJobs(window, target) as JobMessage[]);
    const { stored, duplicates } = await sendJobs(messages, send);
    const owner = { fairnessKey: batch.tenant || undefined };
    const close = async () => {
      const closing = { finalJob: await this.#finalJob(batch), allowEmpty: messages.length === 0 };
      return management.closeJobBatch(queue, name, { ...owner, ...closing, duplicates });
    };
    const read = () => management.jobBatch(queue, name, owner);
    return (await closeIfComplete(stored, read, close)).state;
  }

  batchCounts({ queue, name, tenant }: BatchId): Promise<JobBatch | undefined> {
    return this.management.jobBatch(queue, name, { fairnessKey: tenant }).catch((error) => {
      if (!isRefusal(error, "batch_not_found", "queue_not_found")) throw error;
      return undefined;
    });
  }

  async cancelBatch({ queue, name, tenant }: BatchId): Promise<boolean> {
    const block = () =>
      this.management.cancelJobBatch(queue, name, { fairnessKey: tenant, block: true });
    try {
      // A block must precede the first job, which would create the queue.
      return (await this.#queues.creating(queue, block)).changed;
    } catch (error) {
      if (!isRefusal(error, "batch_finished")) throw error;
      return false;
    }
  }

  work(dispatcher: Dispatcher, options: JobWorkerOptions, signal: AbortSignal): Promise<Worker> {
    const group = this.#groups.get(dispatcher.queue) ?? new WorkerGroup(this.#log);
    this.#groups.set(dispatcher.queue, group);
    return group.join(dispatcher, signal, (route) =>
      this.#retrying(dispatcher.queue, signal, () =>
        this.#subscribe(dispatcher, { ...options, signal }, route),
      ),
    );
  }

  async close(timeoutMs: number): Promise<void> {
    this.#closed.abort(new ClosedError());
    this.#endpoint.close();
    await this.#client?.then((client) => client.close({ timeoutMs }), noop);
  }

  /** Reads the settings afresh, because the cache may have a queue that was deleted since. */
  async #ensureQueues(names: string[]): Promise<void> {
    const queues = this.#queues;
    const deadline = new SendDeadline(this.#waitMs, this.#closed.signal);
    for (const it of new Set(names)) {
      await queues.creating(it, () => deadline.run(() => queues.read(it)), deadline);
    }
  }

  async #prepareAndSend(message: JobMessage, deadline: SendDeadline, signal?: AbortSignal) {
    this.#preparing++;
    try {
      const { producer, link } = await deadline.run(() => this.client(), isUpgradeUnavailable);
      const adapted = await deadline.run(() => this.#queues.adapt(message));
      if (!link.current) await link.ready(deadline.leftMs);
      return producer.send(adapted, signal && { signal });
    } finally {
      this.#preparing--;
    }
  }

  async #finalJob({ final, always }: Batch) {
    if (!final) return undefined;
    const { queue, payload, headers } = await this.#queues.adapt(final);
    return { queue, payload, headers, always };
  }

  async #retrying(queue: string, signal: AbortSignal, start: () => Promise<Worker>) {
    for (let failures = 0; ; failures++) {
      try {
        return await this.#queues.creating(queue, start);
      } catch (error) {
        if (signal.aborted || !(error instanceof TandaError && error.retryable)) throw error;
        this.#log.write("waiting for the broker", `queue "${queue}"`, error);
      }
      await sleep(backoff(failures, 100, 5000) * (1 - Math.random() / 2), signal);
    }
  }

  async #subscribe(dispatcher: Dispatcher, options: WorkOptions, route: Route): Promise<Worker> {
    const { queue } = dispatcher;
    const { consumer } = await abortable(this.client(), options.signal);
    await abortable(this.#queues.read(queue), options.signal);
    dispatcher.useSettings(() => this.#queues.peek(queue));
    return consumer.process(queue, dispatcher, options, route);
  }
}

/** Any other failure of a first connection is not retried, since it is often a mistake. */
function isUpgradeUnavailable(error: unknown): boolean {
  if (error instanceof UpgradeDroppedError) return true;
  return isUnavailable(error) || (error instanceof Error && isUnavailable(error.cause));
}

function nameSegment(name: string): string {
  return segment("the name", toKey<never>("the name", name));
}
