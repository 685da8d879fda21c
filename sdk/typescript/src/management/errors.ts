import { BrokerError } from "../core/errors.js";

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
      retryable: status === 429 || status === 503,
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

/** The error for a response of `host`. `advice` replaces the broker's hint. */
export function refusal(
  host: string,
  status: number,
  body: ErrorBody | undefined,
  advice?: string,
): ManagementError {
  const error = typeof body?.error === "string" ? { code: body.error } : body?.error;
  if (typeof error?.code !== "string") {
    const message = `${host} answered ${status}, but not as a broker; check the URL`;
    return new ManagementError(status, "", message);
  }
  const parts = [error.message ?? body?.reason, advice ?? error.hint];
  return new ManagementError(status, error.code, parts.filter(Boolean).join("; "));
}

export function isRefusal(error: unknown, ...codes: string[]): error is ManagementError {
  return error instanceof ManagementError && codes.includes(error.code);
}
