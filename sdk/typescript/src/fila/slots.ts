import { Condition, noop } from "../core/async.js";
import type { Cancellation } from "./cancellation.js";
import type { Pacer } from "./pacer.js";

/** Limits a worker's running handlers. The prefetch cannot, because a reconnect may exceed it. */
export class Slots {
  readonly #pacer: Pacer;
  readonly #changed = new Condition();
  #free: number;
  #closed = false;

  constructor(count: number, pacer: Pacer) {
    this.#free = count;
    this.#pacer = pacer;
  }

  /** Waits until a handler may start. Returns `false` after `close` or a cancellation. */
  async acquire(cancellation: Cancellation): Promise<boolean> {
    while (!this.#closed && !cancellation.aborted) {
      if (this.#free === 0) {
        await cancellation.race(this.#changed.wait()).catch(noop);
        continue;
      }
      this.#free--;
      await this.#pacer.wait();
      if (!this.#closed) return true;
      this.release();
    }
    return false;
  }

  /** Waits again for the turn of a job that has a slot. Returns `false` after `close`. */
  async awaitTurn(): Promise<boolean> {
    await this.#pacer.wait();
    return !this.#closed;
  }

  release(): void {
    this.#free++;
    this.#changed.notify();
  }

  close(): void {
    this.#closed = true;
    this.#changed.notify();
  }
}
