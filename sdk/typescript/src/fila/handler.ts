import type { Delivery } from "./delivery.js";
import { isPermanent } from "./failure.js";

/**
 * Processes one message. Returning acks it and throwing nacks it, unless the handler has settled
 * it. Throwing a `PermanentError` dead-letters it. Returning a generator is a failure, because its
 * code has not run.
 *
 * Once `signal` is aborted, for `delivery.cancelCause`, the worker ignores the result. The handler
 * counts against the concurrency until it returns. After a timeout or a lost lease, a retry may run
 * meanwhile.
 */
export type Handler = (delivery: Delivery, signal: AbortSignal) => unknown;

/** What a worker does with each delivery. */
export interface Processor {
  /** Reading `source.signal` creates the signal, which is slow in Node. */
  handle(delivery: Delivery, source: { readonly signal: AbortSignal }): unknown;
  /** Takes the result of `handle` before the ack. The time limit does not apply to its promise. */
  complete?(
    delivery: Delivery,
    result: unknown,
    source: { readonly signal: AbortSignal },
  ): Promise<void> | void;
  /** Returns the delivery's own time limit, which overrides the worker's. */
  timeoutMs?(delivery: Delivery): number | undefined;
  /** Whether a handler that has timed out keeps the lease until it returns. */
  isUnique?(delivery: Delivery): boolean;
  /** Settles a delivery for which `handle` has thrown or exceeded its time limit. */
  settleFailure(delivery: Delivery, error: unknown): Promise<void>;
}

export function processorOf(handler: Handler): Processor {
  checkHandler(handler);
  return { handle: (delivery, { signal }) => handler(delivery, signal), settleFailure };
}

/** Refuses a handler that would fail every message. */
export function checkHandler(handler: unknown): void {
  if (typeof handler !== "function") {
    throw new TypeError(`the handler has the type ${typeof handler}; pass a function`);
  }
  if (Object.prototype.toString.call(handler).endsWith("GeneratorFunction]")) {
    throw new TypeError("the handler is a generator function; pass an ordinary or async function");
  }
}

/** Refuses the result of a handler that has not done its work. */
export function checkResult(result: unknown): void {
  // A transpiled generator is a plain object, so only its methods identify it.
  const object = result as Partial<Generator> | undefined;
  if (typeof object?.next === "function" && typeof object.throw === "function") {
    throw new TypeError(
      "the handler returned a generator, whose code has not run; iterate over it in the handler",
    );
  }
}

/** Settles a delivery whose handler has thrown `error`. */
export function settleFailure(delivery: Delivery, error: unknown): Promise<void> {
  return isPermanent(error) ? delivery.reject(error) : delivery.nack(error);
}
