import { noop } from "./async.js";
import { List } from "./list.js";

/**
 * Replaces `setInterval` where most intervals stop before their first call, as those of a request
 * or a job do. All intervals with the same period share one timer.
 */
export class Intervals {
  readonly #groups = new Map<number, Group>();
  #closed = false;

  /** Calls `callback` after each period, until the result is called. `callback` must not throw. */
  start(periodMs: number, callback: () => void): () => void {
    const group = this.#groups.get(periodMs) ?? this.#addGroup(periodMs);
    const interval = { callback, dueAt: 0, remove: noop };
    group.add(interval, performance.now());
    return () => {
      interval.remove();
      if (this.#closed) group.endIfEmpty();
    };
  }

  /** From now on, no timer outlasts its intervals, so that the process can exit. */
  close(): void {
    this.#closed = true;
    for (const group of this.#groups.values()) group.endIfEmpty();
  }

  #addGroup(periodMs: number): Group {
    const group = new Group(periodMs, () => this.#groups.delete(periodMs));
    this.#groups.set(periodMs, group);
    return group;
  }
}

interface Interval {
  callback(): void;
  dueAt: number;
  remove(): void;
}

/** The intervals of one period. When the last one stops, the timer stays for the next one. */
class Group {
  readonly #periodMs: number;
  readonly #onEnd: () => void;
  /** The order of insertion is also that of `dueAt`. */
  readonly #intervals = new List<Interval>();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(periodMs: number, onEnd: () => void) {
    this.#periodMs = periodMs;
    this.#onEnd = onEnd;
  }

  add(interval: Interval, now: number): void {
    interval.dueAt = now + this.#periodMs;
    interval.remove = this.#intervals.add(interval);
    if (this.#timer === undefined) this.#startTimer(interval.dueAt, this.#periodMs);
  }

  endIfEmpty(): void {
    if (!this.#intervals.isEmpty || this.#timer === undefined) return;
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#onEnd();
  }

  #startTimer(dueAt: number, delayMs: number): void {
    // A timer can fire slightly before `performance.now()` reaches its time.
    this.#timer = setTimeout(() => this.#callDue(Math.max(dueAt, performance.now())), delayMs);
  }

  #callDue(now: number): void {
    let next = this.#intervals.first;
    for (; next && next.dueAt <= now; next = this.#intervals.first) {
      next.remove();
      this.add(next, now);
      next.callback();
    }
    if (next) this.#startTimer(next.dueAt, Math.max(0, Math.ceil(next.dueAt - performance.now())));
    else this.endIfEmpty();
  }
}
