import { BrokerError } from "../core/errors.js";

/** The broker refused a FireMQ request. `code` is an AMQP reply code, such as 404. */
export class FireError extends BrokerError<number> {
  override name = "FireError";

  constructor(code: number, message: string) {
    // With 541, a node lost its leader or its log before the reply.
    const outcomeUnknown = code === 541;
    super(code, message, {
      retryable: outcomeUnknown || [320, 405, 506].includes(code),
      outcomeUnknown,
    });
  }
}

/** No queue received a mandatory message. */
export class UnroutableError extends FireError {
  override name = "UnroutableError";
}

/** The broker rejected a message, for example because its queue is full. */
export class NackedError extends FireError {
  override name = "NackedError";
}
