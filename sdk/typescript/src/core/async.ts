import { List } from "./list.js";

/** A timer with a longer delay fires at once. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

export function noop(): void {}

const RESOLVED = Promise.resolve();

/** Like `queueMicrotask`, which is slower in Node because it creates an `AsyncResource`. */
export function soon(callback: () => void): void {
  void RESOLVED.then(callback);
}

// Each signal gets one listener, because Node prints a leak warning at the eleventh.
const abortCallbacks = new WeakMap<AbortSignal, List<() => void>>();

/** Calls `callback` once `signal` is aborted. Returns a function that unregisters it. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal?.aborted) callback();
  if (!signal || signal.aborted) return noop;
  const callbacks = abortCallbacks.get(signal) ?? new List();
  if (!abortCallbacks.has(signal)) {
    abortCallbacks.set(signal, callbacks);
    signal.addEventListener("abort", () => {
      for (const each of callbacks) each();
    });
  }
  return callbacks.add(callback);
}

/** Stops waiting for `promise` when `signal` is aborted. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const unregister = onAbort(signal, () => reject(signal.reason));
    promise.then(resolve, reject).finally(unregister);
  });
}

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, ms);
  return abortable(promise, signal).finally(() => clearTimeout(timer));
}

/** Waits until `promise` settles either way, but at most `ms`. */
export function settledWithin(ms: number, promise: Promise<unknown>): Promise<void> {
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, Math.min(ms, TIMER_MS_MAX));
  promise.catch(noop).then(() => resolve());
  return done.finally(() => clearTimeout(timer));
}

export function backoff(attempt: number, initialMs: number, maxMs: number): number {
  return Math.min(initialMs * 2 ** attempt, maxMs);
}

/** A condition variable: tasks wait for a change and then check their condition again. */
export class Condition {
  #changed: PromiseWithResolvers<void> | undefined;

  wait(): Promise<void> {
    this.#changed ??= Promise.withResolvers();
    return this.#changed.promise;
  }

  notify(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }
}
