import type { Abortable } from "../core/options.js";
import type { Batcher } from "./batcher.js";
import { type HeaderNames, prepare } from "./message.js";
import type { JsonMessage, Message, Sent } from "./model.js";
import type { Tracer } from "./tracer.js";

type Settings = HeaderNames & { tracer?: Tracer };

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
   * their order, unless the broker makes the client retry one.
   */
  send(message: Message | JsonMessage, options?: Abortable): Promise<Sent> {
    // An async function would take more CPU time for each message.
    try {
      const prepared = prepare(message, this.#settings);
      const next = (it: Message) => this.#batcher.add(it, options?.signal);
      const sent = this.#settings.tracer?.send(prepared, next) ?? next(prepared);
      return sent.then(({ id, duplicate }) => ({ id, duplicate }));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Enqueues messages, to any queues. Each has its own result, in the order of `messages`. */
  sendBatch(
    messages: Iterable<Message | JsonMessage>,
    options?: Abortable,
  ): Promise<PromiseSettledResult<Sent>[]> {
    return Promise.allSettled(Array.from(messages, (message) => this.send(message, options)));
  }
}
