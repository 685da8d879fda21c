import { noop, onAbort } from "../core/async.js";
import { ClosedError, integer } from "../core/errors.js";
import { Intervals } from "../core/intervals.js";
import type { Inbox, Subscription } from "../core/subscription.js";
import { checkOptions, type Known } from "../core/unknown-options.js";
import type { Cluster } from "./cluster.js";
import type { Delivery } from "./delivery.js";
import { type Handler, type Processor, processorOf } from "./handler.js";
import { Leases } from "./leases.js";
import { JOB_HEADER } from "./message.js";
import type { Throttle } from "./model.js";
import { Pacer } from "./pacer.js";
import { Renewals } from "./renewal.js";
import { Slots } from "./slots.js";
import { Subscriber } from "./subscriber.js";
import type { Tracer } from "./tracer.js";
import { type Route, Worker } from "./worker.js";

/** The options of `subscribe`. */
export interface SubscribeOptions {
  /** The limit on unsettled deliveries. Default: 100. */
  prefetch?: number;
  /** Rate limits that the broker enforces across all consumers. */
  throttles?: Throttle[];
  /** Cancels the subscription. */
  signal?: AbortSignal;
}

/** The options of `work`. */
export interface WorkOptions extends Omit<SubscribeOptions, "prefetch"> {
  /** The limit on handlers that run at once, and the prefetch. Default: 1. */
  concurrency?: number;
  /** After this time, the worker aborts a handler's signal and nacks its message. Default: none. */
  timeoutMs?: number;
  /** The longest time between renewals of a lease. Default: 5,000. */
  renewIntervalMs?: number;
  /**
   * Receives the errors of handlers, leases and settlements, and the one that ends the worker.
   * Without it, they go to the client's `log`.
   */
  onError?: (error: unknown, delivery?: Delivery) => void;
}

const SUBSCRIBE_OPTIONS: Known<SubscribeOptions> = {
  prefetch: true,
  throttles: true,
  signal: true,
};
/** @internal */
export const WORKER_OPTIONS: Known<Omit<WorkOptions, "signal">> = {
  concurrency: true,
  timeoutMs: true,
  renewIntervalMs: true,
  onError: true,
  throttles: true,
};
const THROTTLE: Known<Throttle> = { name: true, limits: true, key: true, whenKeyMissing: true };
const WORK_OPTIONS: Known<WorkOptions> = { ...WORKER_OPTIONS, signal: true };

/** Receives messages. It needs the `consume` permission. */
export class Consumer {
  readonly #cluster: Cluster;
  readonly #leases: Leases;
  readonly #tracer: Tracer | undefined;
  readonly #subscribers = new Set<Subscriber>();
  readonly #workers = new Set<Worker>();
  readonly #pacer = new Pacer();
  readonly #intervals = new Intervals();
  readonly #renewals = new Renewals(this.#intervals);
  #closing = false;

  /** @internal */
  constructor(cluster: Cluster, tracer?: Tracer) {
    this.#cluster = cluster;
    this.#leases = new Leases(cluster);
    this.#tracer = tracer;
    onAbort(cluster.link.signal, () => this.#intervals.close());
  }

  /** Subscribes to a queue. The application must settle each delivery. */
  async subscribe(queue: string, options: SubscribeOptions = {}): Promise<Subscription<Delivery>> {
    checkOptions("subscribe", options, SUBSCRIBE_OPTIONS);
    return (await this.#openInbox(queue, options)).subscription;
  }

  /** Starts to run `handler` for each message of a queue, and renews the leases meanwhile. */
  async work(queue: string, handler: Handler, options: WorkOptions = {}): Promise<Worker> {
    checkOptions("work", options, WORK_OPTIONS);
    return this.process(queue, processorOf(handler), options);
  }

  /** @internal */
  async process(
    queue: string,
    processor: Processor,
    options: WorkOptions,
    route?: Route,
  ): Promise<Worker> {
    const concurrency = integer("concurrency", options.concurrency ?? 1, 1);
    const renewIntervalMs = integer("renewIntervalMs", options.renewIntervalMs ?? 5000, 1);
    const { timeoutMs, throttles, signal, onError } = options;
    if (timeoutMs !== undefined) integer("timeoutMs", timeoutMs, 1);
    const { log, signal: closed, fail: failClient } = this.#cluster.link;
    const inbox = await this.#openInbox(queue, { throttles, signal, prefetch: concurrency });
    const report = (event: string, error: unknown, delivery?: Delivery) => {
      if (onError) return log.callBack("onError", () => onError(error, delivery));
      const message = delivery ? `, message ${delivery.id}, attempt ${delivery.attempt}` : "";
      const job = delivery?.headers[JOB_HEADER];
      log.write(event, `queue "${queue}"${job ? `, job "${job}"` : ""}${message}`, error);
    };
    const context = {
      processor,
      slots: new Slots(concurrency, this.#pacer),
      intervals: this.#intervals,
      renewals: this.#renewals,
      timeoutMs,
      renewIntervalMs,
      tracer: this.#tracer,
      report,
      failClient,
      closed,
    };
    const worker = new Worker(inbox, context, route);
    this.#workers.add(worker);
    void worker.done.catch(noop).then(() => this.#workers.delete(worker));
    return worker;
  }

  /** @internal Whether there are workers to stop. */
  get working(): boolean {
    return this.#workers.size > 0;
  }

  /** @internal Cancels all subscriptions, and refuses new ones. */
  async cancelSubscriptions(): Promise<void> {
    this.#closing = true;
    await Promise.allSettled(Array.from(this.#subscribers, ({ inbox }) => inbox.cancel()));
  }

  /** @internal */
  async stopWorkers(timeoutMs: number): Promise<void> {
    await Promise.all(Array.from(this.#workers, (worker) => worker.stop({ timeoutMs })));
  }

  /** @internal Refuses new settlements, and waits for the others. */
  drain(): Promise<void> {
    return this.#leases.drain();
  }

  async #openInbox(queue: string, options: SubscribeOptions): Promise<Inbox<Delivery>> {
    if (this.#closing) throw new ClosedError();
    options.signal?.throwIfAborted();
    for (const throttle of options.throttles ?? []) checkOptions("a throttle", throttle, THROTTLE);
    const subscriber = new Subscriber(this.#cluster, this.#leases, queue, options);
    this.#subscribers.add(subscriber);
    await subscriber.start(options.signal, () => this.#subscribers.delete(subscriber));
    return subscriber.inbox;
  }
}
