import { abortable, backoff, noop, sleep } from "../core/async.js";
import { ClosedError, TandaError } from "../core/errors.js";
import type { Log } from "../core/log.js";
import type { FilaClient } from "../fila/client.js";
import type { MessageInput, Sent } from "../fila/model.js";
import type { Worker } from "../fila/worker.js";
import { Management } from "../management/client.js";
import type { ScheduleSpec } from "../management/model.js";
import type { Backend, Batch } from "./backend.js";
import type { Dispatcher } from "./dispatcher.js";
import { Endpoint } from "./endpoint.js";
import { Lookup } from "./lookup.js";
import type { JobMessage, JobsOptions, JobWorkerOptions } from "./model.js";
import { Queues } from "./queues.js";

/** Keeps jobs in a broker, to which it connects at first use. */
export class Broker implements Backend {
  readonly management: Management;
  readonly lookup: Lookup;

  readonly #endpoint: Endpoint;
  readonly #queues: Queues;
  readonly #log: Log;
  readonly #onStatus: JobsOptions["onStatus"];
  readonly #closed = new AbortController();
  #client: Promise<FilaClient> | undefined;
  /** The result of `#client`. */
  #connected: FilaClient | undefined;
  /** The sends that wait for the connection or for settings. */
  #preparing = 0;

  constructor(options: JobsOptions, log: Log) {
    this.#endpoint = new Endpoint(options);
    this.#queues = new Queues(this.#endpoint);
    this.#log = log;
    this.#onStatus = options.onStatus;
    this.management = new Management(this.#endpoint, { vhost: options.vhost, log: options.log });
    this.lookup = new Lookup(this.#endpoint, this.management, this.#queues);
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
        this.#onStatus?.(status);
      },
    });
    client.then((it) => {
      this.#connected = it;
    }, forget);
    this.#client = client;
    return client;
  }

  send(message: JobMessage, signal?: AbortSignal): Promise<Sent> {
    const sent = this.#queues.creating(message.queue, () =>
      // The usual case avoids the CPU time of further promises. It must not overtake another send.
      this.#connected && this.#preparing === 0 && this.#queues.accepts(message)
        ? this.#connected.producer.send(message, signal && { signal })
        : this.#prepareAndSend(message, signal),
    );
    return abortable(sent, signal);
  }

  async sendBatch({ queue, name, tenant, messages, final, send }: Batch): Promise<void> {
    const queues = this.#queues;
    // The cache may have a queue that was deleted since.
    for (const it of new Set([queue, final?.queue ?? queue])) {
      await queues.creating(it, () => queues.read(it));
    }
    await queues.require(queue, ["batch_header"]);
    const last = final && (await queues.adapt(final));
    const finalJob = last && { queue: last.queue, payload: last.payload, headers: last.headers };
    const sendBatch = (jobs: Iterable<MessageInput>) =>
      Promise.allSettled(Array.from(jobs, (it) => send(it as JobMessage)));
    const options = { fairnessKey: tenant || undefined, finalJob };
    await this.management.sendJobBatch({ sendBatch }, queue, name, messages, options);
  }

  async schedule(name: string, job: JobMessage, times: ScheduleSpec): Promise<void> {
    await this.#queues.creating(job.queue, async () => {
      const { payload, headers, fairnessKey } = await this.#queues.adapt(job);
      const message = { payload, headers, fairnessKey };
      await this.management.setSchedule(job.queue, name, { ...times, message });
    });
  }

  async work(dispatcher: Dispatcher, options: JobWorkerOptions, signal: AbortSignal) {
    const { queue } = dispatcher;
    for (let failures = 0; ; failures++) {
      try {
        return await this.#queues.creating(queue, () => this.#work(dispatcher, options, signal));
      } catch (error) {
        if (signal.aborted || !(error instanceof TandaError && error.retryable)) throw error;
        this.#log.write("waiting for the broker", `queue "${queue}"`, error);
      }
      await sleep(backoff(failures, 100, 5000) * (1 - Math.random() / 2), signal);
    }
  }

  async close(timeoutMs: number): Promise<void> {
    this.#closed.abort(new ClosedError());
    await this.#client?.then((client) => client.close({ timeoutMs }), noop);
  }

  async #prepareAndSend(message: JobMessage, signal: AbortSignal | undefined): Promise<Sent> {
    this.#preparing++;
    try {
      const { producer } = await this.client();
      return producer.send(await this.#queues.adapt(message), signal && { signal });
    } finally {
      this.#preparing--;
    }
  }

  async #work(
    dispatcher: Dispatcher,
    options: JobWorkerOptions,
    signal: AbortSignal,
  ): Promise<Worker> {
    const { queue } = dispatcher;
    const { consumer } = await abortable(this.client(), signal);
    await abortable(this.#queues.read(queue), signal);
    dispatcher.useCeiling(() => this.#queues.peek(queue)?.max_attempts);
    return consumer.process(queue, dispatcher, { ...options, signal });
  }
}
