import { setImmediate } from "node:timers";

const SLICE_MS = 5;

/**
 * Spaces the starts of handlers, so that synchronous ones cannot hold back settlements, renewals
 * and replies for the sum of their durations.
 */
export class Pacer {
  #sliceEndsAt: number | undefined;

  /**
   * Calls `start` in a callback of its own, before which Node writes what earlier handlers have
   * sent. Once handlers have used `SLICE_MS` of a turn of the event loop, timers and reads come
   * first.
   */
  schedule(start: () => void): void {
    setImmediate(this.#startInSlice, start);
  }

  readonly #startInSlice = (start: () => void): void => {
    const now = performance.now();
    if (this.#sliceEndsAt === undefined) {
      this.#sliceEndsAt = now + SLICE_MS;
      setImmediate(this.#endSlice);
    }
    if (now > this.#sliceEndsAt) this.schedule(start);
    else start();
  };

  readonly #endSlice = (): void => {
    this.#sliceEndsAt = undefined;
  };
}
