// The failures of a handler that a worker treats specially.

// A registered symbol also works in a process that loads both the ESM and the CommonJS build.
const PERMANENT = Symbol.for("tanda.permanent");

/** A handler throws this error to dead-letter its message without a retry. */
export class PermanentError extends Error {
  override name = "PermanentError";

  constructor(message?: string, options?: { cause?: unknown }) {
    super(message, options);
    permanent(this);
  }
}

/**
 * Why a worker aborted a handler's signal.
 *
 * - `timeout`: the handler exceeded `timeoutMs`, and the worker nacks the message.
 * - `lease_lost`: the lease expired, or the message was cancelled with `force`.
 * - `shutdown`: `stop` or `close` ran out of time.
 */
export type CancelCause = "timeout" | "lease_lost" | "shutdown";

export function permanent(error: Error): Error {
  return Object.defineProperty(error, PERMANENT, { value: true });
}

export function isPermanent(error: unknown): boolean {
  return PERMANENT in Object(error);
}
