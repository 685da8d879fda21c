import { TIMER_MS_MAX } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import type { Intervals } from "../core/intervals.js";
import { List } from "../core/list.js";
import type { Delivery } from "./delivery.js";
import { isTransient, leaseLost } from "./errors.js";
import type { LeaseObserver } from "./lease.js";

/** The delay before a worker repeats a renewal or a settlement. */
export const RETRY_MS = 100;
const LEASE_MS_MIN = 30;
const SWEEP_INTERVAL_MS = 10;
const PROGRESS_INTERVAL_MS = 100;

/** Renews the leases of all workers of a client. */
export class Renewals {
  readonly #intervals: Intervals;
  readonly #active = new List<Renewal>();
  #sweptAt = 0;

  constructor(intervals: Intervals) {
    this.#intervals = intervals;
  }

  /**
   * Extends a lease after each `intervalMs`, or each third of its duration if that is shorter.
   * Returns a function that stops this.
   */
  start(delivery: Delivery, intervalMs: number, onLost: (error: unknown) => void): () => void {
    const renewal = new Renewal(this.#intervals, delivery, intervalMs, onLost);
    const remove = this.#active.add(renewal);
    return () => {
      renewal.stop();
      remove();
    };
  }

  /** Sends the renewals whose timers cannot fire, because handlers resume one after another. */
  sendOverdue(): void {
    const now = performance.now();
    if (now - this.#sweptAt < SWEEP_INTERVAL_MS) return;
    this.#sweptAt = now;
    for (const renewal of this.#active) renewal.sendIfOverdue(now);
  }
}

/** The time that each renewal asks for. */
export function renewalMs({ lease }: Delivery): number {
  return Math.min(Math.max(lease.grantedMs, LEASE_MS_MIN), TIMER_MS_MAX);
}

class Renewal implements LeaseObserver {
  readonly #delivery: Delivery;
  readonly #onLost: (error: unknown) => void;
  readonly #leaseMs: number;
  readonly #periodMs: number;
  readonly #stopInterval: () => void;
  #retryTimer: ReturnType<typeof setTimeout> | undefined;
  #progressTimer: ReturnType<typeof setTimeout> | undefined;
  #progressDueAt = 0;
  #checkedAt = performance.now();
  #unanswered = 0;
  #stopped = false;

  constructor(
    intervals: Intervals,
    delivery: Delivery,
    intervalMs: number,
    onLost: (error: unknown) => void,
  ) {
    this.#delivery = delivery;
    this.#onLost = onLost;
    this.#leaseMs = renewalMs(delivery);
    this.#periodMs = Math.min(intervalMs, this.#leaseMs / 3);
    this.#stopInterval = intervals.start(this.#periodMs, () => this.#onTimer());
    delivery.lease.observe(this);
  }

  onRevoked(): void {
    this.#check();
  }

  onProgress(): void {
    const now = performance.now();
    if (now < this.#progressDueAt) {
      this.#progressTimer ??= setTimeout(() => {
        this.#progressTimer = undefined;
        this.onProgress();
      }, this.#progressDueAt - now);
      return;
    }
    clearTimeout(this.#progressTimer);
    this.#progressTimer = undefined;
    this.#progressDueAt = now + PROGRESS_INTERVAL_MS;
    if (this.#check()) void this.#renew();
  }

  /** Does not wait for earlier renewals, because a blocked event loop reads no replies. */
  sendIfOverdue(now: number): void {
    if (this.#stopped || now - this.#checkedAt < this.#periodMs) return;
    if (this.#check()) void this.#renew();
  }

  stop(): void {
    this.#stopped = true;
    this.#delivery.lease.observe(undefined);
    this.#stopInterval();
    clearTimeout(this.#progressTimer);
    clearTimeout(this.#retryTimer);
  }

  #onTimer(): void {
    if (this.#check() && this.#unanswered === 0) void this.#renew();
  }

  /** Returns whether the lease is still to be renewed. */
  #check(): boolean {
    const { settled, lost, lease, handling, mayBeHeld } = this.#delivery;
    // A job that has not started cannot overlap another run, so it can wait for the broker's answer.
    const isKept = handling ? lease.held : mayBeHeld;
    this.#checkedAt = performance.now();
    if (settled && !lost) this.stop();
    else if (lease.ended) this.#lose(leaseLost());
    else if (!isKept) this.#lose(new TandaError("the lease expired before it was renewed"));
    return !this.#stopped;
  }

  async #renew(): Promise<void> {
    this.#unanswered++;
    try {
      await this.#delivery.renew(this.#leaseMs);
    } catch (error) {
      // The handler's own settlement may have overtaken the renewal.
      if (this.#delivery.settled && !this.#delivery.lost) this.stop();
      else if (!isTransient(error)) this.#lose(error);
      clearTimeout(this.#retryTimer);
      if (!this.#stopped) this.#retryTimer = setTimeout(() => this.#onTimer(), RETRY_MS);
    }
    this.#unanswered--;
  }

  #lose(error: unknown): void {
    if (!this.#stopped) this.#onLost(error);
    this.stop();
  }
}
