import { noop } from "../core/async.js";
import { ClosedError } from "../core/errors.js";
import { checkOptions } from "../core/unknown-options.js";
import type { Runnable } from "../fila/run.js";
import type { StopOptions } from "../fila/worker.js";

/** Runs handlers, with one Fila worker for each of their queues. `Jobs.start` creates it. */
export class JobWorker implements Runnable {
  /**
   * Resolves once the worker has subscribed to all its queues, or was stopped before. It waits for
   * a broker that is down, and rejects after a refusal.
   */
  readonly ready: Promise<void>;
  /** Resolves once the worker has stopped. If one queue fails, the others stop, and it rejects. */
  readonly done: Promise<void>;
  /** @internal */
  readonly subscriptionEnded: Promise<void>;

  readonly #stopping = new AbortController();
  readonly #starts: Promise<Runnable | undefined>[];

  /** @internal */
  constructor(
    starters: ((signal: AbortSignal) => Promise<Runnable>)[],
    onStartFailure: (error: unknown) => void,
  ) {
    const { signal } = this.#stopping;
    this.#starts = starters.map((start) =>
      start(signal).catch((error) => {
        if (signal.aborted) return undefined;
        onStartFailure(error);
        throw error;
      }),
    );
    this.ready = Promise.all(this.#starts).then(noop);
    const ends = this.#starts.map(async (start) => (await start)?.subscriptionEnded);
    this.subscriptionEnded = Promise.all(ends).then(noop);
    this.subscriptionEnded.catch(() => this.stop());
    this.done = this.subscriptionEnded.finally(() =>
      Promise.allSettled(this.#starts.map(async (start) => (await start)?.done)),
    );
    // The errors are reported already, so an application need not await these promises.
    this.ready.catch(noop);
    this.done.catch(noop);
  }

  /** Takes no more jobs, and waits for the running ones as `Worker.stop` does. */
  async stop(options?: StopOptions): Promise<void> {
    checkOptions("stop", options, { timeoutMs: true });
    this.#stopping.abort(new ClosedError());
    await Promise.allSettled(this.#starts.map(async (start) => (await start)?.stop(options)));
  }
}
