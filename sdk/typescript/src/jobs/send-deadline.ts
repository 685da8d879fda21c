import { backoff, sleep } from "../core/async.js";
import { ConnectionError, messageOf, TandaError } from "../core/errors.js";
import { isHostFailure } from "./hosts.js";

/** One time limit for the steps before a send: the connection, the settings and the new queue. */
export class SendDeadline {
  readonly #waitMs: number;
  readonly #endsAt: number;
  readonly #closed: AbortSignal;
  #lastError: unknown;

  constructor(waitMs: number, closed: AbortSignal) {
    this.#waitMs = waitMs;
    this.#endsAt = performance.now() + waitMs;
    this.#closed = closed;
  }

  get leftMs(): number {
    return Math.max(0, this.#endsAt - performance.now());
  }

  /**
   * Repeats `step` through transient failures. At the deadline, a running step continues, so that
   * a later send can use its result.
   */
  run<T>(step: () => Promise<T>, isTransient = isHostFailure): Promise<T> {
    // Without any time for a first attempt, no client could ever send its first job.
    if (this.#waitMs === 0) return step();
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const timer = setTimeout(() => reject(this.#expired()), this.leftMs);
    this.#retry(step, isTransient).then(resolve, reject);
    return promise.finally(() => clearTimeout(timer));
  }

  async #retry<T>(step: () => Promise<T>, isTransient: typeof isHostFailure): Promise<T> {
    for (let failures = 0; ; failures++) {
      try {
        return await step();
      } catch (error) {
        if (!(error instanceof TandaError && error.retryable && isTransient(error))) throw error;
        this.#lastError = error;
      }
      const { leftMs } = this;
      const delayMs = backoff(failures, 50, 500);
      if (leftMs > 0) await sleep(Math.min(delayMs, leftMs), this.#closed);
      if (delayMs >= leftMs) throw this.#expired();
    }
  }

  #expired(): ConnectionError {
    const cause = this.#lastError;
    const reason = cause ? messageOf(cause) : "check the broker, or raise waitMs";
    const problem = `the broker was not ready for the job within ${this.#waitMs} ms`;
    return new ConnectionError(`${problem}: ${reason}`, { cause });
  }
}
