import { noop } from "../core/async.js";
import { ClosedError, integer } from "../core/errors.js";
import type { Subscription } from "../core/subscription.js";
import type { Cluster } from "./cluster.js";
import type { Delivery } from "./delivery.js";
import { Leases } from "./leases.js";
import type { Throttle } from "./model.js";
import { Subscriber } from "./subscriber.js";
import type { Tracer } from "./tracer.js";
import { checkHandler, type Handler, Worker } from "./worker.js";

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
  /**
   * The longest time between renewals of a lease, and so until a handler learns that its message was
   * cancelled. Default: 5,000.
   */
  renewIntervalMs?: number;
  /**
   * Receives the errors of handlers, leases and settlements, and the one that ends the worker.
   * Without it, they go to the client's `log`.
   */
  onError?: (error: unknown, delivery?: Delivery) => void;
}

/** Receives messages. It needs the `consume` permission. */
export class Consumer {
  readonly #cluster: Cluster;
  readonly #leases: Leases;
  readonly #tracer: Tracer | undefined;
  readonly #subscribers = new Set<Subscriber>();
  readonly #workers = new Set<Promise<void>>();
  #closing = false;

  /** @internal */
  constructor(cluster: Cluster, tracer?: Tracer) {
    this.#cluster = cluster;
    this.#leases = new Leases(cluster);
    this.#tracer = tracer;
  }

  /** Subscribes to a queue. The application must settle each delivery. */
  async subscribe(queue: string, options: SubscribeOptions = {}): Promise<Subscription<Delivery>> {
    if (this.#closing) throw new ClosedError();
    options.signal?.throwIfAborted();
    const subscriber = new Subscriber(this.#cluster, this.#leases, queue, options);
    this.#subscribers.add(subscriber);
    await subscriber.start(options.signal, () => this.#subscribers.delete(subscriber));
    return subscriber.inbox.subscription;
  }

  /** Starts to run `handler` for each message of a queue, and renews the leases meanwhile. */
  async work(queue: string, handler: Handler, options: WorkOptions = {}): Promise<Worker> {
    checkHandler(handler);
    const concurrency = integer("concurrency", options.concurrency ?? 1, 1);
    const renewIntervalMs = integer("renewIntervalMs", options.renewIntervalMs ?? 5000, 1);
    const { timeoutMs } = options;
    if (timeoutMs !== undefined) integer("timeoutMs", timeoutMs, 1);
    const subscription = await this.subscribe(queue, { ...options, prefetch: concurrency });
    const { log, signal: closed } = this.#cluster.link;
    const report = (event: string, error: unknown, delivery?: Delivery) => {
      if (options.onError) return options.onError(error, delivery);
      const message = delivery ? `, message ${delivery.id}, attempt ${delivery.attempt}` : "";
      log.write(event, `queue "${queue}"${message}`, error);
    };
    const worker = new Worker(subscription, handler, {
      concurrency,
      timeoutMs,
      renewIntervalMs,
      tracer: this.#tracer,
      report,
      closed,
    });
    this.#workers.add(worker.done);
    void worker.done.catch(noop).then(() => this.#workers.delete(worker.done));
    return worker;
  }

  /** @internal Whether `drain` has handlers to wait for. */
  get working(): boolean {
    return this.#workers.size > 0;
  }

  /** @internal Cancels all subscriptions, and waits for workers and settlements. */
  async drain(): Promise<void> {
    this.#closing = true;
    const cancels = Array.from(this.#subscribers, ({ inbox }) => inbox.cancel());
    await Promise.allSettled([...cancels, ...this.#workers]);
    await this.#leases.drain();
  }
}
