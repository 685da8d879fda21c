import { noop } from "../core/async.js";
import { Inbox } from "../core/subscription.js";
import type { FireConnection } from "./connection.js";
import { Delivery } from "./delivery.js";
import type { SubscribeOptions } from "./model.js";
import { widened } from "./msgpack.js";
import { Op } from "./protocol.js";

/** One subscription, which the client attaches to each new connection. */
export class Subscriber {
  readonly queue: string;
  readonly inbox: Inbox<Delivery>;

  readonly #options: SubscribeOptions;
  readonly #onEnd: () => void;
  #attached: { connection: FireConnection; sub: number } | undefined;

  constructor(queue: string, options: SubscribeOptions, onEnd: () => void) {
    this.queue = queue;
    this.#options = options;
    this.#onEnd = onEnd;
    this.inbox = new Inbox(options.prefetch, {
      autoAck: options.autoAck,
      // Deliveries of a lost connection cannot be settled, and the broker has requeued them.
      isStale: () => !options.autoAck && this.#attached?.connection.error !== undefined,
      requeue: (delivery) => delivery.nack(),
      cancel: () => this.#unsubscribe(),
    });
  }

  /** Subscribes to the queue that the broker calls `queue`. */
  async attach(connection: FireConnection, queue: string): Promise<void> {
    const { inbox } = this;
    if (inbox.ended) return;
    const { autoAck, exclusive, tag, args } = this.#options;
    const sub = connection.nextId();
    const credit = inbox.open();
    const header = { sub, queue, credit, no_ack: autoAck, exclusive, tag, args: widened(args) };
    this.#attached = { connection, sub };
    connection.listeners.set(sub, {
      deliver: (frame) =>
        inbox.push(new Delivery(frame, autoAck ? undefined : connection, inbox.release)),
      cancelled: (error) => this.end(error),
    });
    try {
      await connection.request(Op.subscribe, header);
    } catch (error) {
      connection.listeners.delete(sub);
      throw error;
    }
    inbox.attach((credit) => connection.send(Op.credit, { sub, credit }));
  }

  end(error: unknown): void {
    this.inbox.end(error);
    this.#onEnd();
  }

  async #unsubscribe(): Promise<void> {
    this.#onEnd();
    if (!this.#attached) return;
    const { connection, sub } = this.#attached;
    // The listener stays until the reply, to requeue the deliveries that are in flight.
    await connection.request(Op.unsubscribe, { sub }).catch(noop);
    connection.listeners.delete(sub);
  }
}
