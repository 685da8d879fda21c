import type { Delivery } from "./delivery.js";
import type { Message, Sent } from "./model.js";

/**
 * Wraps each send and each run of a handler. A method must call `next` at once, and pass on its
 * result or error. `tanda-client/opentelemetry` has an implementation.
 */
export interface Tracer {
  /** `next` takes the message, or a copy with further headers. */
  send(message: Message, next: (message: Message) => Promise<Sent>): Promise<Sent>;
  /** `next` rejects with the handler's error, or with its signal's reason. */
  process(delivery: Delivery, next: () => Promise<void>): Promise<void>;
}
