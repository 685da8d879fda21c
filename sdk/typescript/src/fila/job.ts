import { deferred, noop, onAbort, sleep } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import { Cancellation } from "./cancellation.js";
import type { Delivery } from "./delivery.js";
import { hasCode, isTransient } from "./errors.js";
import type { CancelCause } from "./failure.js";
import { checkResult, type Processor } from "./handler.js";
import { RETRY_MS, type Renewals, renewalMs } from "./renewal.js";
import type { Slots } from "./slots.js";
import type { Tracer } from "./tracer.js";

/** What the jobs of one worker share. */
export interface JobContext {
  processor: Processor;
  slots: Slots;
  renewals: Renewals;
  timeoutMs?: number;
  renewIntervalMs: number;
  tracer?: Tracer;
  report(event: string, error: unknown, delivery?: Delivery): void;
  /** Aborted when the client has closed, after which no lease can be renewed. */
  closed: AbortSignal;
}

type Settle = () => Promise<void>;

/** One delivery in a worker: it keeps the lease, runs the handler, and settles the message. */
export class Job {
  readonly #delivery: Delivery;
  readonly #context: JobContext;
  readonly #cancellation = new Cancellation();
  /** Resolves when the handler has returned, or the settlement must not wait for it any longer. */
  readonly #handlerAwaited = deferred();
  /** Whether a settlement is impossible, or could apply to the next consumer's delivery. */
  #abandoned = false;
  #settling = false;

  constructor(delivery: Delivery, context: JobContext) {
    this.#delivery = delivery;
    this.#context = context;
  }

  async run(): Promise<void> {
    const { renewals, renewIntervalMs, closed } = this.#context;
    const delivery = this.#delivery;
    const onLost = (error: unknown) => this.#abandon("lease_lost", error);
    const stopRenewing = renewals.start(delivery, renewIntervalMs, onLost);
    const unregister = onAbort(closed, () => this.#abandon("shutdown", closed.reason));
    const settle = await this.#process();
    this.#settling = true;
    unregister();
    stopRenewing();
    renewals.sendOverdue();
    if (this.#abandoned) delivery.release();
    // The handler's own settlement may have failed in an outage.
    const pending = delivery.settled ? delivery.settleAgain : settle;
    if (pending) await this.#settle(pending);
  }

  /** Aborts the handler's signal. The first cause decides how the message is settled. */
  cancel(cause: CancelCause, reason: unknown): void {
    if (this.#settling) return;
    this.#delivery.cancelCause ??= cause;
    this.#cancellation.abort(reason);
  }

  async #process(): Promise<Settle> {
    const { slots, report } = this.#context;
    const cancellation = this.#cancellation;
    const hasSlot = await slots.acquire(cancellation);
    const mayStart = hasSlot && (!this.#delivery.mayHaveExpired || (await this.#confirmLease()));
    if (mayStart && !cancellation.aborted) return await this.#handleInTime();
    if (hasSlot) slots.release();
    if (this.#abandoned)
      report("the handler was cancelled", cancellation.signal.reason, this.#delivery);
    return () => this.#delivery.requeue();
  }

  /** Asks the broker whether the lease still exists. Returns whether the handler may start. */
  async #confirmLease(): Promise<boolean> {
    const { slots, closed } = this.#context;
    const cancellation = this.#cancellation;
    const delivery = this.#delivery;
    while (!cancellation.aborted) {
      try {
        await cancellation.race(delivery.renew(renewalMs(delivery)));
        if (!(await slots.awaitTurn())) return false;
        if (delivery.lease.held) return true;
      } catch (error) {
        if (cancellation.aborted) break;
        if (isTransient(error)) await sleep(RETRY_MS, closed).catch(noop);
        else this.#abandon("lease_lost", error);
      }
    }
    return false;
  }

  async #handleInTime(): Promise<Settle> {
    const { processor, tracer, report } = this.#context;
    const cancellation = this.#cancellation;
    const delivery = this.#delivery;
    const timeoutMs = processor.timeoutMs?.(delivery) ?? this.#context.timeoutMs;
    const timer = timeoutMs && setTimeout(() => this.#timeOut(timeoutMs), timeoutMs);
    let started = false;
    const next = () => {
      started = true;
      return cancellation.race(this.#handle());
    };
    try {
      await (tracer ? tracer.process(delivery, next) : next());
      return () => delivery.ack();
    } catch (error) {
      const event = cancellation.aborted ? "the handler was cancelled" : "the handler failed";
      report(event, error, delivery);
      if (delivery.cancelCause !== "shutdown")
        return () => processor.settleFailure(delivery, error);
      // An earlier requeue would let the job run twice at once.
      if (started) await this.#handlerAwaited.promise;
      return () => delivery.requeue();
    } finally {
      clearTimeout(timer);
      // A faulty tracer must not use up the slots.
      if (!started) this.#context.slots.release();
    }
  }

  /** Holds the slot and its credit for as long as the handler runs, even if it ignores its signal. */
  async #handle(): Promise<void> {
    const { processor, slots } = this.#context;
    this.#delivery.setHandling(true);
    try {
      checkResult(await processor.handle(this.#delivery, this.#cancellation));
    } finally {
      this.#delivery.setHandling(false);
      slots.release();
      this.#handlerAwaited.resolve();
    }
  }

  /** Outlasts the client's `waitMs`, because a lease that expires uses an attempt. */
  async #settle(settle: Settle): Promise<void> {
    const { closed, report } = this.#context;
    const delivery = this.#delivery;
    // An earlier attempt, also the handler's own, may have settled the message.
    let inDoubt = delivery.settled;
    for (;;) {
      try {
        return await settle();
      } catch (error) {
        inDoubt ||= error instanceof TandaError && error.outcomeUnknown;
        if (inDoubt && hasCode(error, "MessageNotFound")) return;
        if (!delivery.settleAgain || closed.aborted) {
          return report("cannot settle a message", error, delivery);
        }
      }
      await sleep(RETRY_MS, closed).catch(noop);
    }
  }

  #timeOut(timeoutMs: number): void {
    const problem = `the handler exceeded its time limit of ${timeoutMs} ms`;
    this.cancel("timeout", new TandaError(problem));
    this.#handlerAwaited.resolve();
  }

  #abandon(cause: CancelCause, reason: unknown): void {
    this.#abandoned = true;
    this.cancel(cause, reason);
    this.#handlerAwaited.resolve();
  }
}
