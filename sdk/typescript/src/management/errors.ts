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
