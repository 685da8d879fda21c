import { noop, onAbort } from "../core/async.js";
import { checkOptions } from "../core/unknown-options.js";
import { StopSignals } from "./signals.js";
import type { StopOptions } from "./worker.js";

/** A `Worker` or a `JobWorker`. */
export interface Runnable {
  readonly done: Promise<void>;
  /** @internal */
  readonly subscriptionEnded: Promise<void>;
  stop(options?: StopOptions): Promise<void>;
}

/** The options of `runWorkers`. */
export interface RunOptions extends StopOptions {
  /** Stops the workers, as SIGTERM does. */
  signal?: AbortSignal;
}

/**
 * Runs workers until SIGTERM, SIGINT or SIGHUP, and then stops them all with one grace period. A
 * second signal ends that period, unless it follows within half a second. SIGHUP is left to the
 * program if that listens for it. If a worker fails or cannot start, the call stops the others and
 * then rejects with that error. The workers' clients stay open.
 */
export async function runWorkers(
  workers: Iterable<Runnable | Promise<Runnable>>,
  options: RunOptions = {},
): Promise<void> {
  checkOptions("runWorkers", options, { timeoutMs: true, signal: true });
  const { timeoutMs, signal } = options;
  const starts = Array.from(workers, (worker) => Promise.resolve(worker));
  const stop = (options: StopOptions) => {
    for (const start of starts) start.then((worker) => worker.stop(options), noop);
  };
  let stops = 0;
  const signals = new StopSignals(() => stop({ timeoutMs: stops++ === 0 ? timeoutMs : 0 }));
  const unregister = onAbort(signal, () => stop({ timeoutMs }));
  try {
    await Promise.all(starts.map(async (start) => (await start).subscriptionEnded));
  } catch (error) {
    stop({ timeoutMs });
    throw error;
  } finally {
    await Promise.allSettled(starts.map(async (start) => (await start).done));
    unregister();
    signals.close();
  }
}
