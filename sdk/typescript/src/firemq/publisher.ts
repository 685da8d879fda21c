import { abortable } from "../core/async.js";
import { type Body, toBytes } from "../core/bytes.js";
import { ClosedError, ConnectionError, withUnknownOutcome } from "../core/errors.js";
import type { Link } from "../core/link.js";
import { checkOptions, type Known } from "../core/unknown-options.js";
import type { FireConnection, Outgoing } from "./connection.js";
import type { Properties, PublishOptions } from "./model.js";
import { widened } from "./msgpack.js";
import { wireProperties } from "./protocol.js";
import type { Topology } from "./topology.js";

interface Entry extends Outgoing {
  header: Outgoing["header"] & { props: object | undefined };
  key: string;
  options: PublishOptions;
}

const PUBLISH_OPTIONS: Known<PublishOptions> = {
  properties: true,
  headers: true,
  mandatory: true,
  persistent: true,
  confirm: true,
  signal: true,
};
const PROPERTIES: Known<Properties> = {
  contentType: true,
  contentEncoding: true,
  correlationId: true,
  replyTo: true,
  expiration: true,
  messageId: true,
  timestamp: true,
  type: true,
  userId: true,
  appId: true,
  priority: true,
};

/** Sends messages in order. They wait for a connection, for room, and while the broker pauses. */
export class Publisher {
  readonly #link: Link<FireConnection>;
  readonly #topology: Topology;
  readonly #resend: boolean;
  readonly #waiting: Entry[] = [];
  /** The number of resent messages at the start of `#waiting`. */
  #resent = 0;
  #pumping: Promise<void> | undefined;
  #closing = false;

  constructor(link: Link<FireConnection>, topology: Topology, resend: boolean) {
    this.#link = link;
    this.#topology = topology;
    this.#resend = resend;
  }

  publish(exchange: string, key: string, body: Body, options: PublishOptions): Promise<void> {
    const confirmed = new Promise<void>((resolve, reject) => {
      const { confirm = true, persistent = true, headers } = options;
      const mandatory = options.mandatory ?? (confirm && !exchange);
      if (this.#closing) throw new ClosedError();
      checkOptions("publish", options, PUBLISH_OPTIONS);
      checkOptions("properties", options.properties, PROPERTIES);
      if (mandatory && !confirm) throw new TypeError("mandatory requires confirm; omit one option");
      const header = {
        seq: undefined,
        exchange: exchange || undefined,
        key,
        persistent,
        mandatory: mandatory || undefined,
        props: undefined,
        headers: widened(headers),
      };
      const entry = { header, body: toBytes(body), confirm, key, options, resolve, reject };
      if (this.#resend) this.#resendOnLoss(entry);
      const connection = this.#link.current;
      if (!this.#pumping && connection?.writable) return this.#send(connection, entry);
      this.#waiting.push(entry);
      this.#pumping ??= this.#pump();
    });
    return abortable(confirmed, options.signal);
  }

  /** Refuses new messages, and waits for the confirms of the others. */
  async drain(): Promise<void> {
    this.#closing = true;
    await this.#pumping;
    await this.#link.current?.confirmed();
  }

  async #pump(): Promise<void> {
    try {
      do {
        const connection = await this.#link.ready();
        let sent = 0;
        for (; sent < this.#waiting.length && connection.writable; sent++) {
          this.#send(connection, this.#waiting[sent] as Entry);
        }
        this.#waiting.splice(0, sent);
        this.#resent = Math.max(0, this.#resent - sent);
        if (this.#waiting.length > 0 && !connection.error) await connection.progress();
      } while (this.#waiting.length > 0);
    } catch (error) {
      for (const entry of this.#waiting.splice(0)) entry.reject(error);
      this.#resent = 0;
    }
    this.#pumping = undefined;
  }

  #send(connection: FireConnection, entry: Entry): void {
    const { header, options } = entry;
    if (options.signal?.aborted) return;
    // A reconnect may have renamed a server-named queue while the message waited.
    if (!header.exchange) header.key = this.#topology.nameOf(entry.key);
    if (options.properties) {
      const { replyTo } = options.properties;
      header.props = wireProperties({
        ...options.properties,
        replyTo: replyTo && this.#topology.nameOf(replyTo),
      });
    }
    connection.publish(entry);
  }

  #resendOnLoss(entry: Entry): void {
    const { reject } = entry;
    let resent = false;
    entry.reject = (error) => {
      if (!(error instanceof ConnectionError && error.outcomeUnknown)) {
        return reject(resent ? withUnknownOutcome(error) : error);
      }
      resent = true;
      this.#waiting.splice(this.#resent++, 0, entry);
      this.#pumping ??= this.#pump();
    };
  }
}
