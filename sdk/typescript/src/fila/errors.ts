import { BrokerError, ConnectionError, TandaError } from "../core/errors.js";

// In the order of their numbers, from 1.
const NAMES = [
  "QueueNotFound",
  "MessageNotFound",
  "QueueAlreadyExists",
  "LuaCompilationError",
  "StorageError",
  "NotADLQ",
  "ParentQueueNotFound",
  "InvalidConfigValue",
  "ChannelFull",
  "Unauthorized",
  "Forbidden",
  "NotLeader",
  "UnsupportedVersion",
  "InvalidFrame",
  "ApiKeyNotFound",
  "NodeNotReady",
  "CreditExhausted",
  "ThrottleConflict",
  "ScriptError",
  "ScriptTimeout",
  "OrderingKeyMissing",
  "ReservedQueueName",
  "InvalidThrottle",
  "ThrottleNotFound",
  "AuthStateStale",
  "ImmutableSetting",
  "NodeNotFound",
] as const;

/** The name of a Fila error. `Unknown` stands for a code that a later broker adds. */
export type FilaErrorCode = (typeof NAMES)[number] | "InternalError" | "Unknown";

const RETRYABLE: FilaErrorCode[] = [
  "ChannelFull",
  "NodeNotReady",
  "ScriptTimeout",
  "AuthStateStale",
];

/** The broker refused a Fila request or one item of a batch, or its reply was unreadable. */
export class FilaError extends BrokerError<FilaErrorCode> {
  override name = "FilaError";
  /** The number of `code` in the protocol. */
  readonly errno: number;
  /** The broker's context, such as `leader_addr` or `retry_after_ms`. */
  readonly metadata: Readonly<Record<string, string>>;

  constructor(errno: number, message: string, metadata: Record<string, string> = {}) {
    const code = NAMES[errno - 1] ?? (errno === 0xff ? "InternalError" : "Unknown");
    super(code, message, {
      retryable: RETRYABLE.includes(code),
      outcomeUnknown: metadata.outcome === "unknown",
    });
    this.errno = errno;
    this.metadata = metadata;
  }
}

/** The error for one item of a batch, for which the broker sends only a number. */
export function refusedItem(errno: number, queue: string): FilaError {
  if (NAMES[errno - 1] === "QueueNotFound") return queueNotFound(queue);
  return new FilaError(errno, `queue "${queue}" refused the request`);
}

export function queueNotFound(queue: string): FilaError {
  const advice = "create it with Management.ensureQueue, or use Jobs, which creates its queues";
  const message = `the queue "${queue}" does not exist; ${advice}`;
  return new FilaError(NAMES.indexOf("QueueNotFound") + 1, message);
}

export function invalidFrame(message: string): FilaError {
  return new FilaError(NAMES.indexOf("InvalidFrame") + 1, message);
}

export function leaseLost(): FilaError {
  const message =
    "the lease of this delivery has ended; settle it once, and extend it before it expires";
  return new FilaError(NAMES.indexOf("MessageNotFound") + 1, message);
}

/** Whether a worker should repeat a request for a lease. */
export function isTransient(error: unknown): boolean {
  if (error instanceof ConnectionError || hasCode(error, "NotLeader")) return true;
  return error instanceof TandaError && error.retryable;
}

/** Whether the broker has ended a subscription, but can serve a new one on the same connection. */
export function isInterruption(error: unknown): boolean {
  return hasCode(error, "NodeNotReady") && error.metadata.resubscribe === "now";
}

export function hasCode(error: unknown, ...codes: FilaErrorCode[]): error is FilaError {
  return error instanceof FilaError && codes.includes(error.code);
}
