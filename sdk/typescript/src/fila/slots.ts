import { Condition } from "../core/async.js";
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

  /** Calls `onTurn` once a handler may start, or with `false` after `close` or a cancellation. */
  acquire(cancellation: Cancellation, onTurn: (hasSlot: boolean) => void): void {
    if (this.#closed || cancellation.aborted) {
      onTurn(false);
    } else if (this.#free === 0) {
      const retry = () => this.acquire(cancellation, onTurn);
      cancellation.race(this.#changed.wait()).then(retry, retry);
    } else {
      this.#free--;
      this.#pacer.schedule(() => {
        if (this.#closed) this.release();
        onTurn(!this.#closed);
      });
    }
  }

  /** Waits again for the turn of a job that has a slot. Returns `false` after `close`. */
  awaitTurn(): Promise<boolean> {
    return new Promise((resolve) => this.#pacer.schedule(() => resolve(!this.#closed)));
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
