// The values that requests take and return.

import type { ExtData } from "@msgpack/msgpack";
import type { Abortable } from "../core/options.js";

/** The value of a header or argument. An integer beyond 2 ** 53 is a `bigint`. */
export type Value =
  null | boolean | number | bigint | string | Uint8Array | Date | ExtData | Value[] | Table;

/** Headers or arguments. The received key `__proto__` becomes `__proto_`. */
export interface Table {
  [key: string]: Value | undefined;
}

/** The standard properties of a message, as in AMQP. */
export interface Properties {
  contentType?: string;
  contentEncoding?: string;
  correlationId?: string;
  /** The queue for a reply. */
  replyTo?: string;
  /** The time to live, in milliseconds. */
  expiration?: number;
  messageId?: string;
  /** Seconds since the Unix epoch. */
  timestamp?: number;
  type?: string;
  /** It must be the connection's user. */
  userId?: string;
  appId?: string;
  /** From 0 to 255. */
  priority?: number;
}

/** The options of `publish`. */
export interface PublishOptions extends Abortable {
  properties?: Properties;
  headers?: Table;
  /**
   * Rejects with `UnroutableError` if no queue receives the message. It requires `confirm`.
   * Default: `true` for a confirmed publish to the default exchange.
   */
  mandatory?: boolean;
  /** Whether a durable queue writes the message to disk. Default: `true`. */
  persistent?: boolean;
  /** With `false`, the call resolves without waiting for the broker. Default: `true`. */
  confirm?: boolean;
}

/** The options of `declareExchange`. */
export interface ExchangeOptions {
  /** Whether the exchange survives a restart. Default: `true`. */
  durable?: boolean;
  /** Deletes the exchange with its last binding. */
  autoDelete?: boolean;
  /** Accepts messages only from other exchanges. */
  internal?: boolean;
  /** For example, `alternate-exchange`. */
  args?: Table;
}

/** How an exchange routes. The broker also accepts AMQP's additional types. */
export type ExchangeType = "direct" | "fanout" | "topic" | "headers" | (string & {});

/** The options of `declareQueue`. */
export interface QueueOptions {
  /** Whether the queue survives a restart. Default: `true`. */
  durable?: boolean;
  /** Reserves the queue for this connection, and deletes it with the connection. */
  exclusive?: boolean;
  /** Deletes the queue with its last subscription. */
  autoDelete?: boolean;
  /** For example, `x-message-ttl` or `x-dead-letter-exchange`. */
  args?: Table;
}

/** The state of a queue. */
export interface QueueInfo {
  /** A server-named queue gets a new name after a reconnect, but this client accepts the old one. */
  name: string;
  /** The messages that are ready for delivery. */
  messages: number;
  consumers: number;
}

/** A route from an exchange to a queue or to another exchange. */
export type Binding = {
  exchange: string;
  /** The routing key, or the pattern for a topic exchange. */
  key?: string;
  /** For example, `x-match` and the values for a headers exchange. */
  args?: Table;
} & ({ queue: string; toExchange?: never } | { toExchange: string; queue?: never });

/** The options of `subscribe`. */
export interface SubscribeOptions {
  /** The limit on unsettled deliveries. Default: 100. */
  prefetch?: number;
  /** The broker removes each message as it sends it, so a disconnect or a cancel can lose some. */
  autoAck?: boolean;
  /** Fails with 405 if the queue has other consumers, and blocks new ones. */
  exclusive?: boolean;
  /** The consumer's name in the management API. */
  tag?: string;
  /** For example, `x-priority`. */
  args?: Table;
  /** Cancels the subscription. */
  signal?: AbortSignal;
}
