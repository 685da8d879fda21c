// The failures of a handler that a worker treats specially.

import { membersOf } from "../core/error-text.js";

// A registered symbol also works in a process that loads both the ESM and the CommonJS build.
const PERMANENT = Symbol.for("tanda.permanent");

/**
 * A handler throws this error to dead-letter its message without a retry. An `AggregateError` whose
 * members are all permanent has the same effect.
 */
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
 * - `shutdown`: the grace period has ended. The worker requeues the message once the handler returns.
 */
export type CancelCause = "timeout" | "lease_lost" | "shutdown";

export function permanent(error: Error): Error {
  return Object.defineProperty(error, PERMANENT, { value: true });
}

export function isPermanent(error: unknown): boolean {
  // The iteration also visits the members that it adds, each once.
  const errors = new Set([error]);
  let found = false;
  try {
    for (const each of errors) {
      if (PERMANENT in Object(each)) {
        found = true;
        continue;
      }
      const members = membersOf(each);
      if (members.length === 0) return false;
      for (const member of members) errors.add(member);
    }
  } catch {
    // A proxy's trap has thrown.
    return false;
  }
  return found;
}
