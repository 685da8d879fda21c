import { noop, onAbort, sleep } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import type { Intervals } from "../core/intervals.js";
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
  intervals: Intervals;
  renewals: Renewals;
  timeoutMs?: number;
  renewIntervalMs: number;
  tracer?: Tracer;
  report(event: string, error: unknown, delivery?: Delivery): void;
  /** Closes the client after an error has ended a task. */
  failClient(error: unknown): void;
  /** Aborted when the client has closed, after which no lease can be renewed. */
  closed: AbortSignal;
}

type Settle = () => Promise<void>;

/**
 * One delivery in a worker: it keeps the lease, runs the handler, and settles the message. Its
 * steps are callbacks, because `await` creates promises, which are slow with `AsyncLocalStorage`.
 */
export class Job {
  readonly #delivery: Delivery;
  readonly #context: JobContext;
  readonly #onEnd: () => void;
  readonly #cancellation = new Cancellation();
  #stopRenewing = noop;
  #ignoreClose = noop;
  #clearTimeLimit = noop;
  #handlerStarted = false;
  /** False once the handler has returned, or the settlement must not wait for it any longer. */
  #handlerAwaited = true;
  /** The settlement that waits for a cancelled handler. */
  #due: Settle | undefined;
  /** Whether a settlement is impossible, or could apply to the next consumer's delivery. */
  #abandoned = false;
  #settling = false;

  /** `onEnd` is called once the message is settled or given up. */
  constructor(delivery: Delivery, context: JobContext, onEnd: () => void) {
    this.#delivery = delivery;
    this.#context = context;
    this.#onEnd = onEnd;
  }

  start(): void {
    const { renewals, renewIntervalMs, closed, slots } = this.#context;
    const onLost = (error: unknown) => this.#abandon("lease_lost", error);
    this.#stopRenewing = renewals.start(this.#delivery, renewIntervalMs, onLost);
    this.#ignoreClose = onAbort(closed, () => this.#abandon("shutdown", closed.reason));
    slots.acquire(this.#cancellation, (hasSlot) => {
      if (!hasSlot) this.#skip();
      else if (!this.#delivery.mayHaveExpired) this.#useSlot(true);
      else void this.#confirmLease().then((mayStart) => this.#useSlot(mayStart));
    });
  }

  /** Aborts the handler's signal. The first cause decides how the message is settled. */
  cancel(cause: CancelCause, reason: unknown): void {
    if (this.#settling) return;
    this.#delivery.cancelCause ??= cause;
    this.#cancellation.abort(reason);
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

  #useSlot(mayStart: boolean): void {
    if (mayStart && !this.#cancellation.aborted) {
      this.#process();
    } else {
      this.#context.slots.release();
      this.#skip();
    }
  }

  #skip(): void {
    if (this.#abandoned) {
      const { reason } = this.#cancellation.signal;
      this.#context.report("the handler was cancelled", reason, this.#delivery);
    }
    this.#finish(() => this.#delivery.requeue());
  }

  #process(): void {
    const { processor, intervals, tracer } = this.#context;
    const delivery = this.#delivery;
    const timeoutMs = processor.timeoutMs?.(delivery) ?? this.#context.timeoutMs;
    if (timeoutMs) {
      this.#clearTimeLimit = intervals.start(timeoutMs, () => this.#timeOut(timeoutMs));
    }
    const next = () => this.#handle();
    promiseOf(tracer ? () => tracer.process(delivery, next) : next).then(
      () => {
        this.#releaseUnusedSlot();
        this.#finish(() => delivery.ack());
      },
      (error) => {
        this.#releaseUnusedSlot();
        this.#fail(error);
      },
    );
  }

  /** Settles with the handler's outcome, or rejects as soon as the job is cancelled. */
  #handle(): Promise<void> {
    const { processor } = this.#context;
    this.#handlerStarted = true;
    this.#delivery.setHandling(true);
    return new Promise((resolve, reject) => {
      this.#cancellation.onAbort(reject);
      const succeed = () => {
        this.#onHandlerEnd();
        resolve();
      };
      const fail = (error: unknown) => {
        this.#onHandlerEnd();
        reject(error);
      };
      promiseOf(() => processor.handle(this.#delivery, this.#cancellation)).then((result) => {
        let rest: Promise<void> | void;
        try {
          rest = this.#complete(result);
        } catch (error) {
          return fail(error);
        }
        if (rest) rest.then(succeed, fail);
        else succeed();
      }, fail);
    });
  }

  #complete(result: unknown): Promise<void> | void {
    checkResult(result);
    if (this.#cancellation.aborted) return;
    this.#clearTimeLimit();
    return this.#context.processor.complete?.(this.#delivery, result, this.#cancellation);
  }

  /** A handler holds its slot and its credit until now, even if it has ignored its signal. */
  #onHandlerEnd(): void {
    this.#delivery.setHandling(false);
    this.#context.slots.release();
    this.#stopAwaitingHandler();
  }

  /** A faulty tracer must not use up the slots. */
  #releaseUnusedSlot(): void {
    if (!this.#handlerStarted) this.#context.slots.release();
  }

  #fail(error: unknown): void {
    const { processor, report } = this.#context;
    const delivery = this.#delivery;
    const event = this.#cancellation.aborted ? "the handler was cancelled" : "the handler failed";
    report(event, error, delivery);
    const settle =
      delivery.cancelCause === "shutdown"
        ? () => delivery.requeue()
        : () => processor.settleFailure(delivery, error);
    // An earlier settlement would let the job run twice at once.
    if (this.#handlerStarted && this.#handlerAwaited) this.#due = settle;
    else this.#finish(settle);
  }

  #stopAwaitingHandler(): void {
    this.#handlerAwaited = false;
    if (this.#due && !this.#settling) this.#finish(this.#due);
  }

  #finish(settle: Settle): void {
    const delivery = this.#delivery;
    this.#settling = true;
    this.#clearTimeLimit();
    this.#ignoreClose();
    this.#stopRenewing();
    this.#context.renewals.sendOverdue();
    if (this.#abandoned) delivery.release();
    // The handler's own settlement may have failed in an outage.
    const pending = delivery.settled ? delivery.settleAgain : settle;
    if (pending) this.#settle(pending, delivery.settled);
    else this.#onEnd();
  }

  /**
   * Outlasts the client's `waitMs`, because a lease that expires uses an attempt. `wasInDoubt` says
   * whether an earlier request, also the handler's own, may have settled the message.
   */
  #settle(settle: Settle, wasInDoubt: boolean): void {
    const { closed, report } = this.#context;
    promiseOf(settle).then(this.#onEnd, (error) => {
      const inDoubt = wasInDoubt || (error instanceof TandaError && error.outcomeUnknown);
      if (inDoubt && hasCode(error, "MessageNotFound")) {
        this.#onEnd();
      } else if (!this.#delivery.settleAgain || closed.aborted) {
        report("cannot settle a message", error, this.#delivery);
        this.#onEnd();
      } else {
        const repeat = () => this.#settle(settle, inDoubt);
        sleep(RETRY_MS, closed).then(repeat, repeat);
      }
    });
  }

  #timeOut(timeoutMs: number): void {
    this.#clearTimeLimit();
    // After a blocked event loop, the shared timer can precede one that ends the handler in time.
    setTimeout(() => {
      const problem = `the handler exceeded its time limit of ${timeoutMs} ms`;
      this.cancel("timeout", new TandaError(problem));
      if (!this.#context.processor.isUnique?.(this.#delivery)) this.#stopAwaitingHandler();
    }, 0);
  }

  #abandon(cause: CancelCause, reason: unknown): void {
    this.#abandoned = true;
    this.cancel(cause, reason);
    this.#stopAwaitingHandler();
  }
}

/** Like `Promise.try`, which adds two promises if `call` returns one. */
function promiseOf<T>(call: () => T | PromiseLike<T>): Promise<T> {
  try {
    return Promise.resolve(call());
  } catch (error) {
    return Promise.reject(error);
  }
}
