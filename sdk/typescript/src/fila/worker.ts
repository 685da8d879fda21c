import { abortable, Condition, noop, onAbort, settledWithin } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import type { Subscription } from "../core/subscription.js";
import type { Delivery } from "./delivery.js";
import { leaseLost } from "./errors.js";
import { type CancelCause, isPermanent } from "./failure.js";
import { renewLease } from "./renewal.js";
import type { Tracer } from "./tracer.js";

/**
 * Processes one message. Returning acks it and throwing nacks it, unless the handler has settled
 * it. Throwing a `PermanentError` dead-letters it. Returning a generator is a failure, because its
 * code has not run.
 *
 * Once `signal` is aborted, for `delivery.cancelCause`, the worker ignores the result. The handler
 * counts against the concurrency until it returns, and a retry may run meanwhile.
 */
export type Handler = (delivery: Delivery, signal: AbortSignal) => unknown;

interface Settings {
  concurrency: number;
  timeoutMs?: number;
  renewIntervalMs: number;
  tracer?: Tracer;
  report?: (event: string, error: unknown, delivery?: Delivery) => void;
  /** Aborted when the client has closed, after which no lease can be renewed. */
  closed: AbortSignal;
}

class Job extends AbortController {
  readonly #delivery: Delivery;

  constructor(delivery: Delivery) {
    super();
    this.#delivery = delivery;
  }

  cancel(cause: CancelCause, reason: unknown): void {
    this.#delivery.cancelCause ??= cause;
    this.abort(reason);
  }
}

/** Runs a handler for each message of a queue. `Consumer.work` starts it. */
export class Worker {
  /**
   * Resolves when the worker has stopped and its handlers have finished. Rejects if the broker
   * ends the subscription, for example because the queue was deleted.
   */
  readonly done: Promise<void>;

  readonly #subscription: Subscription<Delivery>;
  readonly #handler: Handler;
  readonly #settings: Settings;
  readonly #jobs = new Map<Job, Promise<void>>();
  readonly #slotFreed = new Condition();
  #running = 0;
  #stopping = false;

  /** @internal */
  constructor(subscription: Subscription<Delivery>, handler: Handler, settings: Settings) {
    this.#subscription = subscription;
    this.#handler = handler;
    this.#settings = settings;
    this.done = this.#run();
    this.done.catch((error) => this.#report("the worker has stopped", error));
  }

  /**
   * Takes no more messages, and waits for the running handlers and their settlements. After
   * `timeoutMs` (default: 30,000), it aborts the handlers' signals and lets their leases expire.
   */
  async stop({ timeoutMs = 30_000 }: { timeoutMs?: number } = {}): Promise<void> {
    this.#stopping = true;
    await settledWithin(timeoutMs, Promise.allSettled([this.#subscription.cancel(), this.done]));
    this.#abortJobs(new TandaError(`the handler did not finish within ${timeoutMs} ms of stop`));
  }

  async #run(): Promise<void> {
    const { closed } = this.#settings;
    const unregister = onAbort(closed, () => this.#abortJobs(closed.reason));
    try {
      for await (const delivery of this.#subscription) {
        const job = new Job(delivery);
        const finished = this.#process(delivery, job).finally(() => this.#jobs.delete(job));
        this.#jobs.set(job, finished);
      }
    } finally {
      this.#stopping = true;
      this.#slotFreed.notify();
      await Promise.all(this.#jobs.values());
      unregister();
    }
  }

  async #process(delivery: Delivery, job: Job): Promise<void> {
    const { concurrency, renewIntervalMs, tracer } = this.#settings;
    const onLost = (error: unknown) => job.cancel("lease_lost", error);
    const stopRenewing = renewLease(delivery, renewIntervalMs, onLost);
    // The prefetch is the concurrency, but a reconnect can bring further messages.
    while (this.#running >= concurrency && !this.#stopping && !job.signal.aborted) {
      await abortable(this.#slotFreed.wait(), job.signal).catch(noop);
    }
    if (!delivery.lease.held) onLost(leaseLost());
    let settle = () => delivery.requeue();
    try {
      job.signal.throwIfAborted();
      if (!this.#stopping) {
        const next = () => this.#handleInTime(delivery, job);
        await (tracer ? tracer.process(delivery, next) : next());
        settle = () => delivery.ack();
      }
    } catch (error) {
      const event = job.signal.aborted ? "the handler was cancelled" : "the handler failed";
      this.#report(event, error, delivery);
      settle = () => (isPermanent(error) ? delivery.reject(error) : delivery.nack(error));
    }
    stopRenewing();
    // After a lost lease, a settlement would apply to the next consumer's delivery.
    if (job.signal.aborted && delivery.cancelCause !== "timeout") delivery.release();
    if (delivery.settled) return;
    await settle().catch((error) => this.#report("cannot settle a message", error, delivery));
  }

  async #handleInTime(delivery: Delivery, job: Job): Promise<void> {
    const { timeoutMs } = this.#settings;
    const expire = () => {
      const problem = `the handler exceeded its time limit of ${timeoutMs} ms`;
      job.cancel("timeout", new TandaError(problem));
    };
    const timer = timeoutMs && setTimeout(expire, timeoutMs);
    try {
      await abortable(this.#handle(delivery, job.signal), job.signal);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Holds a slot and its credit for as long as the handler runs, even if it ignores its signal. */
  async #handle(delivery: Delivery, signal: AbortSignal): Promise<void> {
    this.#running++;
    delivery.setHandling(true);
    try {
      if (isGenerator(await this.#handler(delivery, signal))) {
        throw new TypeError(
          "the handler returned a generator, whose code has not run; iterate over it in the handler",
        );
      }
    } finally {
      this.#running--;
      delivery.setHandling(false);
      this.#slotFreed.notify();
    }
  }

  #abortJobs(reason: unknown): void {
    for (const job of this.#jobs.keys()) job.cancel("shutdown", reason);
  }

  #report(event: string, error: unknown, delivery?: Delivery): void {
    queueMicrotask(() => this.#settings.report?.(event, error, delivery));
  }
}

/** Refuses a handler that would fail every message. */
export function checkHandler(handler: unknown): void {
  if (typeof handler !== "function") {
    throw new TypeError(`the handler has the type ${typeof handler}; pass a function`);
  }
  if (Object.prototype.toString.call(handler).endsWith("GeneratorFunction]")) {
    throw new TypeError("the handler is a generator function; pass an ordinary or async function");
  }
}

/** Checks the methods, because a transpiled generator is a plain object. */
function isGenerator(value: unknown): boolean {
  const object = value as Partial<Generator> | undefined;
  return typeof object?.next === "function" && typeof object.throw === "function";
}
