import { BrokerError } from "../core/errors.js";

/** A proxy got no valid answer from the broker, which may have received the request. */
export const GATEWAY_FAILURES = [502, 504];

/**
 * The HTTP API refused a request. `code` is a name such as `"message_leased"`, or empty if the
 * response did not come from the broker.
 */
export class ManagementError extends BrokerError<string> {
  override name = "ManagementError";
  /** The HTTP status. */
  readonly status: number;

  constructor(status: number, code: string, message: string) {
    super(code, message, {
      retryable: status === 429 || status === 503 || GATEWAY_FAILURES.includes(status),
      outcomeUnknown: code === "outcome_unknown",
    });
    this.status = status;
    if (!code) this.message = message;
  }
}

interface ErrorBody {
  error?: string | { code?: string; message?: string; hint?: string };
  reason?: string;
}

/** The error for a response of `host`. `advice` replaces the usual hint. */
export function refusal(
  host: string,
  status: number,
  body: ErrorBody | undefined,
  advice?: string,
): ManagementError {
  const error = typeof body?.error === "string" ? { code: body.error } : body?.error;
  if (typeof error?.code !== "string") {
    const hint = GATEWAY_FAILURES.includes(status) ? "try again later" : "check the URL";
    const message = `${host} answered ${status}, but not as a broker; ${advice ?? hint}`;
    return new ManagementError(status, "", message);
  }
  const parts = [error.message ?? body?.reason, advice ?? error.hint];
  return new ManagementError(status, error.code, parts.filter(Boolean).join("; "));
}

/** Whether a node or a proxy has answered that it cannot serve requests now. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof ManagementError && error.retryable && error.status >= 500;
}

export function isRefusal(error: unknown, ...codes: string[]): error is ManagementError {
  return error instanceof ManagementError && codes.includes(error.code);
}
