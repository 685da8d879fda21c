import { Condition, noop, settledWithin } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import { List } from "../core/list.js";
import type { Inbox } from "../core/subscription.js";
import { checkOptions } from "../core/unknown-options.js";
import type { Delivery } from "./delivery.js";
import { Job, type JobContext } from "./job.js";

/** How long `stop` waits after the grace period, for cancelled handlers and their requeues. */
const CANCELLED_WAIT_MS = 5000;

/** The options of `Worker.stop`. */
export interface StopOptions {
  /** The grace period of the running handlers. Default: 30,000. */
  timeoutMs?: number;
}

/**
 * Returns the worker that runs a delivery, or nothing if the receiving worker does. The promise
 * waits for that worker's start, and gives `undefined` if it never starts.
 */
export type Route = (delivery: Delivery) => Promise<Worker | undefined> | undefined;

/** Runs a handler for each message of a queue. `Consumer.work` starts it. */
export class Worker {
  /**
   * Resolves when the worker has stopped and its handlers have finished, or `stop` no longer waits
   * for them. Rejects if the broker ends the subscription, for example because the queue was deleted.
   */
  readonly done: Promise<void>;
  /** @internal Settles like `done`, but without waiting for the handlers. */
  readonly subscriptionEnded: Promise<void>;

  readonly #inbox: Inbox<Delivery>;
  readonly #context: JobContext;
  readonly #jobs = new List<Job>();
  readonly #jobEnded = new Condition();
  readonly #stopped = Promise.withResolvers<void>();

  /** @internal */
  constructor(inbox: Inbox<Delivery>, context: JobContext, route?: Route) {
    this.#inbox = inbox;
    this.#context = context;
    this.subscriptionEnded = inbox.forEach((delivery) => {
      try {
        const target = route?.(delivery);
        if (target) this.#pass(delivery, target).catch(context.failClient);
        else this.#accept(delivery);
      } catch (error) {
        context.failClient(error);
      }
    });
    this.done = this.subscriptionEnded.finally(() => {
      context.slots.close();
      return Promise.race([this.#untilIdle(), this.#stopped.promise]);
    });
    this.done.catch((error) => context.report("the worker has stopped", error));
  }

  /**
   * Takes no more messages, and waits for the running handlers and their settlements, also through
   * a reconnect. After `timeoutMs`, it aborts the handlers' signals. The worker keeps each lease
   * until its handler has returned, and then requeues the message without using an attempt. `stop`
   * waits at most 5 s for that. A further call can shorten the grace period, but not extend it.
   */
  async stop(options: StopOptions = {}): Promise<void> {
    checkOptions("stop", options, { timeoutMs: true });
    const { timeoutMs = 30_000 } = options;
    this.#context.slots.close();
    const finished = Promise.allSettled([this.#inbox.cancel(), this.done]);
    await settledWithin(timeoutMs, finished);
    const reason = new TandaError(`the handler did not finish within ${timeoutMs} ms of stop`);
    for (const job of this.#jobs) job.cancel("shutdown", reason);
    await settledWithin(CANCELLED_WAIT_MS, finished);
    this.#stopped.resolve();
  }

  /** The delivery keeps this worker's credit, so passing it on adds no lease. */
  async #pass(delivery: Delivery, target: Promise<Worker | undefined>): Promise<void> {
    const { renewals, renewIntervalMs } = this.#context;
    const stopRenewing = renewals.start(delivery, renewIntervalMs, noop);
    const worker = await target;
    stopRenewing();
    if (worker) worker.#accept(delivery);
    // If this fails, the lease expires instead.
    else await delivery.requeue().catch(noop);
  }

  #accept(delivery: Delivery): void {
    const job = new Job(delivery, this.#context, () => {
      remove();
      this.#jobEnded.notify();
    });
    const remove = this.#jobs.add(job);
    job.start();
  }

  async #untilIdle(): Promise<void> {
    while (!this.#jobs.isEmpty) await this.#jobEnded.wait();
  }
}
