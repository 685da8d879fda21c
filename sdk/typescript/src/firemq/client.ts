import { abortable, onAbort } from "../core/async.js";
import type { Body } from "../core/bytes.js";
import { ClosedError, integer } from "../core/errors.js";
import { Link } from "../core/link.js";
import type { ClientOptions, CloseOptions, TlsOptions } from "../core/options.js";
import type { Subscription } from "../core/subscription.js";
import {
  CLIENT_OPTIONS,
  checkClientOptions,
  checkOptions,
  type Known,
} from "../core/unknown-options.js";
import type { FireConnection } from "./connection.js";
import { Connector, type Platform } from "./connector.js";
import { Delivery } from "./delivery.js";
import type { FireError } from "./errors.js";
import type * as model from "./model.js";
import { widened } from "./msgpack.js";
import { type Fields, type Frame, Op } from "./protocol.js";
import { Publisher } from "./publisher.js";
import { Recovery } from "./recovery.js";
import { Subscriber } from "./subscriber.js";
import { Topology } from "./topology.js";
import type { Endpoints } from "./url.js";

/** The options of `connect`. */
export interface FireOptions extends ClientOptions {
  /** Replaces the URL's user. */
  username?: string;
  /** Replaces the URL's password. */
  password?: string;
  /** `external` logs in with the client certificate, over `fires` only. Default: `plain`. */
  mechanism?: "plain" | "external";
  /** The certificates for `fires` and `wss`. A browser uses its own instead. */
  tls?: TlsOptions;
  /** The client leaves a broker that is silent for twice this time. Default: 30. */
  heartbeatSeconds?: number;
  /** The client's name in the management API. */
  name?: string;
  /** Receives errors that answer no call, such as the refusal of a message without a confirm. */
  onError?: (error: FireError) => void;
}

const BINDING: Known<model.Binding> = {
  exchange: true,
  key: true,
  args: true,
  queue: true,
  toExchange: true,
};
const FIRE_OPTIONS: Known<FireOptions> = {
  ...CLIENT_OPTIONS,
  username: true,
  password: true,
  mechanism: true,
  tls: true,
  heartbeatSeconds: true,
  name: true,
  onError: true,
};

/**
 * A FireMQ client. `connect` creates it.
 * After a reconnect it restores its exchanges, queues, bindings and subscriptions, in that order.
 */
export class FireClient {
  readonly #link: Link<FireConnection>;
  readonly #topology = new Topology();
  readonly #publisher: Publisher;
  readonly #subscribers = new Set<Subscriber>();
  readonly #closing = new AbortController();
  #closed: Promise<void> | undefined;

  /** @internal */
  static async connect(
    endpoints: Endpoints,
    platform: Platform,
    options: FireOptions,
  ): Promise<FireClient> {
    const client = new FireClient(endpoints, platform, options);
    await client.#link.start();
    return client;
  }

  private constructor(endpoints: Endpoints, platform: Platform, options: FireOptions) {
    checkClientOptions("connect", options, FIRE_OPTIONS);
    const [endpoint] = endpoints;
    const { username = endpoint.username, password = endpoint.password } = options;
    if (options.token && (password !== "guest" || options.mechanism === "external")) {
      throw new TypeError(
        "the credentials are ambiguous; pass token without a password or mechanism",
      );
    }
    const hello = {
      ver: 1,
      vhost: endpoint.vhost,
      auth:
        options.mechanism === "external"
          ? { mech: "external" }
          : { mech: "plain", user: username, pass: password },
      heartbeat: integer("heartbeatSeconds", options.heartbeatSeconds ?? 30, 0, 65_535),
      client: {
        name: options.name ?? "tanda-client",
        lang: "typescript",
        ...(options.name && { connection_name: options.name }),
      },
    };
    const connector = new Connector(endpoints, platform);
    const link: Link<FireConnection> = new Link(async () => {
      const { requestTimeoutMs, tcpKeepaliveMs, maxInFlight } = link;
      const onFlow = (paused: boolean) => link.report({ state: paused ? "paused" : "resumed" });
      const onError = (error: FireError) =>
        options.onError
          ? link.log.callBack("onError", () => options.onError?.(error))
          : link.log.write("the broker refused a request", error);
      const settings = { hello, requestTimeoutMs, tcpKeepaliveMs, maxInFlight, onFlow, onError };
      return this.#restore(await connector.connect(link, settings));
    }, options);
    this.#link = link;
    this.#publisher = new Publisher(link, this.#topology, options.resend ?? false);
    onAbort(link.signal, () => {
      for (const subscriber of this.#subscribers) subscriber.end(link.failure);
    });
  }

  /** Creates an exchange. Fails with 406 if it exists with other settings. */
  async declareExchange(
    name: string,
    type: model.ExchangeType,
    options: model.ExchangeOptions = {},
  ): Promise<void> {
    checkOptions("declareExchange", options, {
      durable: true,
      autoDelete: true,
      internal: true,
      args: true,
    });
    const { durable = true, autoDelete, internal, args } = options;
    const header = { name, type, durable, auto_delete: autoDelete, internal, args: widened(args) };
    this.#topology.assertRoom();
    await this.#request(Op.declareExchange, () => header);
    this.#topology.addExchange(header);
  }

  /** Fails with 404 unless the exchange exists. */
  async checkExchange(name: string): Promise<void> {
    await this.#request(Op.declareExchange, () => ({ name, passive: true }));
  }

  /** Deletes an exchange. With `ifUnused`, it fails with 406 if the exchange has bindings. */
  async deleteExchange(name: string, options: { ifUnused?: boolean } = {}): Promise<void> {
    checkOptions("deleteExchange", options, { ifUnused: true });
    const { ifUnused = false } = options;
    await this.#request(Op.deleteExchange, () => ({ name, if_unused: ifUnused }));
    this.#topology.removeExchange(name);
  }

  /** Creates a queue. Fails with 406 if it exists with other settings. */
  async declareQueue(name: string, options: model.QueueOptions = {}): Promise<model.QueueInfo> {
    checkOptions("declareQueue", options, {
      durable: true,
      exclusive: true,
      autoDelete: true,
      args: true,
    });
    const { durable = true, exclusive, autoDelete, args } = options;
    const header = { name, durable, exclusive, auto_delete: autoDelete, args: widened(args) };
    this.#topology.assertRoom();
    const info = queueInfo((await this.#request(Op.declareQueue, () => header)).header);
    this.#topology.addQueue(info.name, header);
    return info;
  }

  /** Creates a server-named queue that ends with the connection, and returns its name. */
  async temporaryQueue(): Promise<string> {
    return (await this.declareQueue("", { durable: false, exclusive: true })).name;
  }

  /** Returns the state of a queue. Fails with 404 unless it exists. */
  async checkQueue(name: string): Promise<model.QueueInfo> {
    return queueInfo(await this.#queueRequest(Op.declareQueue, name, { passive: true }));
  }

  /** Deletes a queue, and returns the number of messages that it had. */
  async deleteQueue(
    name: string,
    options: { ifUnused?: boolean; ifEmpty?: boolean } = {},
  ): Promise<number> {
    checkOptions("deleteQueue", options, { ifUnused: true, ifEmpty: true });
    const { ifUnused = false, ifEmpty = false } = options;
    const conditions = { if_unused: ifUnused, if_empty: ifEmpty };
    const reply = await this.#queueRequest(Op.deleteQueue, name, conditions);
    this.#topology.removeQueue(name);
    return reply.uint("messages");
  }

  /** Removes the ready messages of a queue, and returns their number. */
  async purgeQueue(name: string): Promise<number> {
    return (await this.#queueRequest(Op.purgeQueue, name)).uint("messages");
  }

  /** Routes an exchange's matching messages to a queue or to another exchange. */
  async bind(binding: model.Binding): Promise<void> {
    checkOptions("bind", binding, BINDING);
    this.#topology.assertRoom();
    await this.#request(Op.bind, () => this.#topology.bindingHeader(binding));
    this.#topology.addBinding(binding);
  }

  /** Removes a binding. */
  async unbind(binding: model.Binding): Promise<void> {
    checkOptions("unbind", binding, BINDING);
    await this.#request(Op.unbind, () => this.#topology.bindingHeader(binding));
    this.#topology.removeBinding(binding);
  }

  /**
   * Publishes a message and resolves when the broker confirms it. The exchange `""` routes to the
   * queue named `key`. Concurrent calls keep their order. `body` must not change meanwhile.
   */
  publish(
    exchange: string,
    key: string,
    body: Body,
    options: model.PublishOptions = {},
  ): Promise<void> {
    return this.#publisher.publish(exchange, key, body, options);
  }

  /** Publishes `value` as JSON, with the content type `application/json`. */
  async publishJson(
    exchange: string,
    key: string,
    value: unknown,
    options: model.PublishOptions = {},
  ): Promise<void> {
    const properties = { contentType: "application/json", ...options.properties };
    await this.publish(exchange, key, JSON.stringify(value), { ...options, properties });
  }

  /** Takes one message from a queue, or returns `undefined` if none is ready. */
  async get(queue: string, options: { autoAck?: boolean } = {}): Promise<Delivery | undefined> {
    checkOptions("get", options, { autoAck: true });
    const { autoAck = false } = options;
    const connection = await this.#connection();
    const reply = await connection.request(Op.get, {
      queue: this.#topology.nameOf(queue),
      no_ack: autoAck,
    });
    return reply.op === Op.getOk
      ? new Delivery(reply, autoAck ? undefined : connection)
      : undefined;
  }

  /** Subscribes to a queue. The application must settle each delivery. */
  async subscribe(
    queue: string,
    options: model.SubscribeOptions = {},
  ): Promise<Subscription<Delivery>> {
    checkOptions("subscribe", options, {
      prefetch: true,
      autoAck: true,
      exclusive: true,
      tag: true,
      args: true,
      signal: true,
    });
    const { signal } = options;
    const connection = await abortable(this.#connection(), signal);
    signal?.throwIfAborted();
    let accepted = false;
    const subscriber = new Subscriber(queue, options, () => {
      unregister();
      if (!this.#subscribers.delete(subscriber) || !accepted) return;
      const isUsed = [...this.#subscribers].some((other) => other.queue === queue);
      if (!isUsed) this.#topology.onUnused(queue);
    });
    const unregister = onAbort(signal, () => void subscriber.inbox.cancel());
    this.#subscribers.add(subscriber);
    try {
      await abortable(subscriber.attach(connection, this.#topology.nameOf(queue)), signal);
    } catch (error) {
      subscriber.end(error);
      throw error;
    }
    accepted = true;
    return subscriber.inbox.subscription;
  }

  /**
   * Ends subscriptions, waits for confirms, and disconnects. The broker requeues unsettled
   * deliveries. It does not wait for a new connection.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions("close", options, { timeoutMs: true });
    this.#closed ??= this.#close(options.timeoutMs ?? 5000);
    return this.#closed;
  }

  async #close(timeoutMs: number): Promise<void> {
    this.#closing.abort();
    for (const { inbox } of this.#subscribers) void inbox.cancel();
    const closing = this.#publisher.drain().then(() => this.#link.current?.close());
    await this.#link.whileConnected(timeoutMs, closing);
    this.#link.close();
  }

  async #restore(connection: FireConnection): Promise<FireConnection> {
    const { latest, log, signal } = this.#link;
    if (!latest) return connection;
    try {
      const recovery = new Recovery(this.#topology, connection, latest, log);
      await abortable(recovery.start(this.#subscribers), signal);
      if (!recovery.isComplete) connection.recovered = recovery.retry(this.#closing.signal);
      return connection;
    } catch (error) {
      connection.destroy();
      throw error;
    }
  }

  async #queueRequest(op: number, name: string, header?: object): Promise<Fields> {
    return (await this.#request(op, () => ({ ...header, name: this.#topology.nameOf(name) })))
      .header;
  }

  /** `header` is called once there is a connection, because a reconnect renames queues. */
  async #request(op: number, header: () => object): Promise<Frame> {
    return (await this.#connection()).request(op, header());
  }

  async #connection(): Promise<FireConnection> {
    if (this.#closed) throw new ClosedError();
    return this.#link.ready();
  }
}

function queueInfo(reply: Fields): model.QueueInfo {
  return {
    name: reply.string("name"),
    messages: reply.uint("messages"),
    consumers: reply.uint("consumers"),
  };
}
