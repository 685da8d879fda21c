import { setImmediate as nextTurn } from "node:timers/promises";

const SLICE_MS = 5;

/**
 * Spaces the starts of handlers, so that synchronous ones cannot hold back settlements, renewals
 * and replies for the sum of their durations.
 */
export class Pacer {
  #sliceEndsAt: number | undefined;

  /**
   * Resolves in a callback of its own, before which Node writes what earlier handlers have sent.
   * Once handlers have used `SLICE_MS` of a turn of the event loop, timers and reads come first.
   */
  async wait(): Promise<void> {
    do await nextTurn();
    while (performance.now() > this.#sliceEnd());
  }

  #sliceEnd(): number {
    if (this.#sliceEndsAt === undefined) {
      this.#sliceEndsAt = performance.now() + SLICE_MS;
      void nextTurn().then(() => {
        this.#sliceEndsAt = undefined;
      });
    }
    return this.#sliceEndsAt;
  }
}
