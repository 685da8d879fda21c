import process from "node:process";
import { noop, onAbort } from "../core/async.js";
import { checkOptions } from "../core/unknown-options.js";
import type { StopOptions } from "./worker.js";

const SIGNALS = ["SIGTERM", "SIGINT"] as const;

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
 * Runs workers until SIGTERM or SIGINT, and then stops them all with one grace period, which a
 * second signal ends. If a worker fails or cannot start, the call stops the others and then rejects
 * with that error. The workers' clients stay open.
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
  let signals = 0;
  const onSignal = () => stop({ timeoutMs: signals++ === 0 ? timeoutMs : 0 });
  for (const name of SIGNALS) process.on(name, onSignal);
  const unregister = onAbort(signal, () => stop({ timeoutMs }));
  try {
    await Promise.all(starts.map(async (start) => (await start).subscriptionEnded));
  } catch (error) {
    stop({ timeoutMs });
    throw error;
  } finally {
    await Promise.allSettled(starts.map(async (start) => (await start).done));
    unregister();
    for (const name of SIGNALS) process.off(name, onSignal);
  }
}
