interface Details {
  cause?: unknown;
  retryable?: boolean;
  outcomeUnknown?: boolean;
}

/** The base class of every failure but an invalid argument (`TypeError` or `RangeError`). */
export class TandaError extends Error {
  override name = "TandaError";
  /** Whether the same call may succeed later. */
  readonly retryable: boolean;
  /** Whether the call may have taken effect although it failed. */
  readonly outcomeUnknown: boolean;

  constructor(message: string, details: Details = {}) {
    super(message, details);
    this.retryable = details.retryable ?? false;
    this.outcomeUnknown = details.outcomeUnknown ?? false;
  }
}

/** The connection could not be opened, or was lost. */
export class ConnectionError extends TandaError {
  override name = "ConnectionError";

  constructor(message: string, details: Details = {}) {
    super(message, { retryable: true, ...details });
  }
}

/** The client is closed. If it closed itself, `cause` has the reason. */
export class ClosedError extends TandaError {
  override name = "ClosedError";

  constructor(details?: Details) {
    super("the client is closed; connect a new one", details);
  }
}

/** The peer sent bytes that violate the protocol or exceed a limit. */
export class ProtocolError extends TandaError {
  override name = "ProtocolError";
}

/** The broker refused a request. */
export class BrokerError<Code = string | number> extends TandaError {
  override name = "BrokerError";
  /** The protocol's error code. */
  readonly code: Code;

  constructor(code: Code, message: string, details?: Details) {
    super(message ? `${code}: ${message}` : String(code), details);
    this.code = code;
  }
}

/** Copies `error` with `outcomeUnknown` set, because other calls may share the original. */
export function withUnknownOutcome<E>(error: E): E {
  if (!(error instanceof TandaError) || error.outcomeUnknown) return error;
  return Object.assign(copyOf(error, error.message), { outcomeUnknown: true });
}

/** Copies `error` with `context` after its message. */
export function withContext<E>(error: E, context: string): E {
  return error instanceof TandaError ? copyOf(error, `${error.message} (${context})`) : error;
}

function copyOf<E extends TandaError>(error: E, message: string): E {
  const copy = new TandaError(message, "cause" in error ? { cause: error.cause } : {});
  Object.setPrototypeOf(copy, Object.getPrototypeOf(error));
  return Object.assign(copy, error, { stack: error.stack?.replace(error.message, () => message) });
}

/** The message of any thrown value. */
export function messageOf(error: unknown): string {
  try {
    return String(error instanceof Error ? error.message : error);
  } catch {
    return "a value without a string form was thrown";
  }
}

/** Returns `value` if it is an integer in the given range, and throws a `RangeError` otherwise. */
export function integer(name: string, value: number, min: number, max = 2 ** 31 - 1): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new RangeError(`${name} is ${value}; use an integer from ${min} to ${max}`);
}
