import { toText } from "../core/bytes.js";
import { checkOptions } from "../core/unknown-options.js";
import type { FireConnection } from "./connection.js";
import type { Properties, Table } from "./model.js";
import { widen } from "./msgpack.js";
import { type Frame, Op } from "./protocol.js";

/**
 * A received message. It counts against the subscription's prefetch until it is settled.
 *
 * `ack` and `nack` return `false`, and send nothing, if the delivery is already settled or its
 * connection has ended. In the latter case the broker delivers the message again.
 */
export class Delivery {
  readonly body: Uint8Array;
  /** The exchange that the message was published to. */
  readonly exchange: string;
  /** The routing key that the message was published with. */
  readonly key: string;
  /** Whether the message may have been delivered before. */
  readonly redelivered: boolean;
  readonly properties: Properties;
  readonly headers: Table;

  readonly #tag: unknown;
  readonly #onSettled: (() => void) | undefined;
  #connection: FireConnection | undefined;

  /** @internal Without a connection, the delivery needs no settlement. */
  constructor({ header, payload }: Frame, connection?: FireConnection, onSettled?: () => void) {
    this.body = payload;
    this.exchange = header.string("exchange");
    this.key = header.string("key");
    this.redelivered = header.flag("redelivered");
    this.properties = header.properties();
    this.headers = header.table("headers");
    this.#tag = widen(header.long("tag"));
    this.#connection = connection;
    this.#onSettled = onSettled;
  }

  /** The body, decoded as UTF-8. */
  text(): string {
    return toText(this.body);
  }

  /** The body, parsed as JSON. The type is not checked. */
  json<T = unknown>(): T {
    return JSON.parse(this.text());
  }

  /** Removes the message from its queue. */
  ack(): boolean {
    return this.#settle(Op.ack, { tag: this.#tag });
  }

  /** Requeues the message. With `requeue: false`, the queue dead-letters or drops it. */
  nack(options: { requeue?: boolean } = {}): boolean {
    checkOptions("nack", options, { requeue: true });
    const { requeue = true } = options;
    return this.#settle(Op.nack, { tag: this.#tag, requeue });
  }

  #settle(op: number, header: object): boolean {
    const connection = this.#connection;
    this.#connection = undefined;
    if (!connection || connection.error) return false;
    connection.send(op, header);
    this.#onSettled?.();
    return true;
  }
}
