import { toBytes } from "../core/bytes.js";
import { withContext } from "../core/errors.js";
import type { Abortable } from "../core/options.js";
import { ABORTABLE, checkOptions, type Known } from "../core/unknown-options.js";
import type { Batcher } from "./batcher.js";
import { hasCode } from "./errors.js";
import { type HeaderNames, prepare } from "./message.js";
import type { JsonMessage, Message, MessageInput, Sent } from "./model.js";
import type { Tracer } from "./tracer.js";

type Settings = HeaderNames & { tracer?: Tracer };

const MESSAGE_FIELDS: Known<JsonMessage> = {
  queue: true,
  payload: true,
  json: true,
  headers: true,
  fairnessKey: true,
  weight: true,
  delayMs: true,
  idempotencyKey: true,
  priority: true,
  ttlMs: true,
};

/** Enqueues messages. It needs the `produce` permission. */
export class Producer {
  readonly #batcher: Batcher<Message, Sent>;
  readonly #settings: Settings;

  /** @internal */
  constructor(batcher: Batcher<Message, Sent>, settings: Settings) {
    this.#batcher = batcher;
    this.#settings = settings;
  }

  /**
   * Enqueues a message and resolves once it is on disk. Concurrent calls share requests and keep
   * their order in each queue, unless one is resent after an unknown outcome.
   */
  send(message: MessageInput, options?: Abortable): Promise<Sent> {
    // An async function would take more CPU time for each message.
    try {
      const prepared = prepare(message, this.#settings);
      // A delivery that is sent on, or a copy of one, has further fields.
      if (!("leaseExpiresAt" in message))
        checkOptions("a message", message as JsonMessage, MESSAGE_FIELDS);
      checkOptions("send", options, ABORTABLE, ["the message", MESSAGE_FIELDS]);
      const next = (it: Message) => this.#batcher.add(it, options?.signal);
      const sent = this.#settings.tracer?.send(prepared, next) ?? next(prepared);
      return sent.then(
        ({ id, duplicate }) => ({ id, duplicate }),
        (error) => Promise.reject(withSize(error, prepared)),
      );
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Enqueues messages, to any queues. Each has its own result, in the order of `messages`. */
  sendBatch(
    messages: Iterable<MessageInput>,
    options?: Abortable,
  ): Promise<PromiseSettledResult<Sent>[]> {
    return Promise.allSettled(Array.from(messages, (message) => this.send(message, options)));
  }
}

/** The broker has one code for an oversized message and for an invalid header. */
function withSize(error: unknown, { payload }: Message): unknown {
  if (!hasCode(error, "InvalidFrame") || error.outcomeUnknown) return error;
  return withContext(
    error,
    `the payload has ${toBytes(payload).length} bytes; ` +
      "check that it fits the broker's limits.max_message, and that its headers are valid",
  );
}
