import { Condition } from "./async.js";
import { integer, ProtocolError } from "./errors.js";

/**
 * A stream of deliveries that survives reconnects. Iteration ends when the subscription is
 * cancelled or the client is closed, and throws if the broker ends the subscription.
 * Leaving a `for await` loop cancels the subscription.
 */
export interface Subscription<D> extends AsyncIterableIterator<D> {
  /** Stops deliveries and requeues those that the application has not taken. Never rejects. */
  cancel(): Promise<void>;
}

interface Hooks<D> {
  /** Tells the broker to stop. It is called once, and must not reject. */
  cancel(): Promise<void>;
  /** Gives back a delivery that the application will not see. */
  requeue(delivery: D): void;
  /** Whether taking a delivery settles it. */
  autoAck?: boolean;
  /** Whether the broker has taken back all unsettled deliveries. */
  isStale?(): boolean;
}

/** The buffer and the credit of a subscription. It keeps unsettled deliveries within `prefetch`. */
export class Inbox<D> {
  ended = false;

  readonly #prefetch: number;
  readonly #hooks: Hooks<D>;
  readonly #changed = new Condition();
  #buffer: D[] = [];
  #error: unknown;
  #cancelled: Promise<void> | undefined;
  #grant: ((credit: number) => void) | undefined;
  /** The deliveries that the broker may still send. */
  #credit = 0;
  #unsettled = 0;
  #isAwaited = false;

  constructor(prefetch = 100, hooks: Hooks<D>) {
    this.#prefetch = integer("prefetch", prefetch, 1);
    this.#hooks = hooks;
  }

  /** The application's view. */
  readonly subscription: Subscription<D> = {
    next: () => this.#next(),
    cancel: () => this.cancel(),
    return: () => this.cancel().then(() => ({ done: true, value: undefined })),
    [Symbol.asyncIterator]: () => this.subscription,
  };

  /** Returns the credit for a new subscribe request: at least 1, since 0 is unlimited in Fila. */
  open(): number {
    this.#dropStale();
    // That minimum must not grow the buffer with each reconnect.
    for (const delivery of this.#buffer.splice(this.#prefetch)) this.#hooks.requeue(delivery);
    this.#grant = undefined;
    this.#credit = Math.max(1, this.#prefetch - this.#unsettled);
    return this.#credit;
  }

  /** Starts to replenish credit, once the broker has accepted the subscription. */
  attach(grant: (credit: number) => void): void {
    this.#grant = grant;
    this.#replenish();
  }

  /** With `isStrict`, a delivery beyond the prefetch, which the minimum credit allows, goes back. */
  push(delivery: D, isStrict = false): void {
    if (this.#credit === 0) throw new ProtocolError("the broker delivered without credit");
    this.#credit--;
    this.#unsettled++;
    if (this.ended || (isStrict && this.#unsettled > this.#prefetch)) this.#hooks.requeue(delivery);
    else this.#buffer.push(delivery);
    this.#wake();
  }

  /** Records that a delivery was settled. */
  readonly release = (): void => {
    this.#unsettled--;
    this.#replenish();
  };

  /** Ends the stream. The application receives `error` after the buffered deliveries. */
  end(error?: unknown): void {
    if (this.ended) return;
    this.ended = true;
    this.#error = error;
    this.#wake();
  }

  cancel(): Promise<void> {
    this.end();
    // Requeueing before the broker stops would deliver the same messages to this subscription.
    this.#cancelled ??= this.#hooks.cancel();
    for (const delivery of this.#buffer.splice(0)) this.#hooks.requeue(delivery);
    return this.#cancelled;
  }

  /** Like `for await`, with promises only for each wait instead of each delivery. */
  async forEach(take: (delivery: D) => void): Promise<void> {
    for (;;) {
      while (this.#hasNext()) take(this.#take());
      if (this.#isDone()) return;
      await this.#wait();
    }
  }

  async #next(): Promise<IteratorResult<D, undefined>> {
    while (!this.#hasNext()) {
      if (this.#isDone()) return { done: true, value: undefined };
      await this.#wait();
    }
    return { done: false, value: this.#take() };
  }

  #hasNext(): boolean {
    this.#dropStale();
    return this.#buffer.length > 0;
  }

  #take(): D {
    const delivery = this.#buffer.shift() as D;
    if (this.#hooks.autoAck) this.release();
    return delivery;
  }

  /** Throws the error that has ended the stream, if there is one. */
  #isDone(): boolean {
    if (this.#error) throw this.#error;
    return this.ended;
  }

  #wait(): Promise<void> {
    this.#isAwaited = true;
    this.#replenish();
    return this.#changed.wait();
  }

  #wake(): void {
    this.#isAwaited = false;
    this.#changed.notify();
  }

  #dropStale(): void {
    if (!this.#hooks.isStale?.()) return;
    this.#buffer = [];
    this.#unsettled = 0;
  }

  #replenish(): void {
    const due = this.#prefetch - this.#unsettled - this.#credit;
    // A waiting application may settle nothing more until it receives another delivery.
    const starved = this.#isAwaited && this.#credit === 0 && this.#buffer.length === 0;
    if (!this.#grant || this.ended || due < (starved ? 1 : this.#prefetch / 2)) return;
    this.#credit += due;
    this.#grant(due);
  }
}
