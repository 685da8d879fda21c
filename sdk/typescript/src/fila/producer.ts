import type { Abortable } from "../core/options.js";
import type { Batcher } from "./batcher.js";
import type { Message, Sent } from "./model.js";

/** Enqueues messages. It needs the `produce` permission. */
export class Producer {
  readonly #batcher: Batcher<Message, Sent>;

  /** @internal */
  constructor(batcher: Batcher<Message, Sent>) {
    this.#batcher = batcher;
  }

  /**
   * Enqueues a message and resolves once it is on disk. Concurrent calls share requests and keep
   * their order, unless the broker makes the client retry one.
   */
  send(message: Message, options?: Abortable): Promise<Sent> {
    return this.#batcher
      .add(message, options?.signal)
      .then(({ id, duplicate }) => ({ id, duplicate }));
  }

  /** Enqueues messages, to any queues. Each has its own result, in the order of `messages`. */
  sendBatch(
    messages: Iterable<Message>,
    options?: Abortable,
  ): Promise<PromiseSettledResult<Sent>[]> {
    return Promise.allSettled(Array.from(messages, (message) => this.send(message, options)));
  }
}
