import { noop } from "../core/async.js";
import { concat, EMPTY, Reader } from "../core/bytes.js";
import { Connection, type Dial, INBOUND_BYTES_MAX } from "../core/connection.js";
import {
  ConnectionError,
  messageOf,
  ProtocolError,
  type TandaError,
  withUnknownOutcome,
} from "../core/errors.js";
import { type Codec, type Decoded, string } from "./codec.js";
import { FilaError, invalidFrame } from "./errors.js";
import * as wire from "./protocol.js";
import { type Call, encode, type Leased, Op } from "./protocol.js";
import { Reassembly } from "./reassembly.js";

const CREDIT_FLOW_CONTROL = 1;
const HTTP_HINTS = 2 ** 30;
const TANDA_RESUME = 2 ** 31;
const DEFAULT_MAX_FRAME = 16 * 1024 * 1024;
const REQUEST_ID_MAX = 0x7fff_ffff;
/** The dialer limits the handshake. The time of the others grows with the size of the queue. */
const UNTIMED: number[] = [Op.handshake, wire.moveQueueLeader.op, wire.redrive.op];
const CANCELLED = encode(string, "tanda:cancelled");
const HINTED_CONSUME = { ...wire.consume, reply: wire.hintedConsumeOk };

interface Pending extends Omit<PromiseWithResolvers<unknown>, "promise"> {
  replyOp: number;
  reply: Codec<unknown>;
  clearDeadline(): void;
}

interface Listener {
  deliver(message: Leased): void;
  /** A cancellation has removed a delivered message. */
  revoke(id: string): void;
  end(error: TandaError): void;
}

/** A subscription on one connection. */
export interface Stream {
  /** Resolves with the error that ended the stream, or with nothing after `cancel`. */
  ended: Promise<TandaError | undefined>;
  /** The HTTP listener of the queue's leader, if the node forwards the subscription. */
  leaderAddr?: string;
  grant(credit: number): void;
  cancel(): Promise<void>;
}

export interface Settings {
  apiKey: string | undefined;
  token: string | undefined;
  name: string;
  keepaliveMs: number;
  /** Whether the connection is to an HTTP listener. */
  isUpgraded: boolean;
}

/** The Fila protocol on one connection: it matches replies and deliveries to their requests. */
export class FilaConnection extends Connection {
  /** Whether both sides have the capability `TANDA_RESUME`. */
  resumes = false;

  readonly #pending = new Map<number, Pending>();
  readonly #listeners = new Map<number, Listener>();
  readonly #reassembly = new Reassembly();
  #maxFrame = DEFAULT_MAX_FRAME;
  #lastId = 0;
  #inCluster = false;
  #hasHttpHints = false;
  #hasToken = false;
  #renewalId: number | undefined;

  async open(dial: Dial, settings: Settings, signal: AbortSignal): Promise<void> {
    const { apiKey, token, name, keepaliveMs, isUpgraded } = settings;
    const hello = encode(wire.handshake.request, {
      version: 1,
      apiKey: token ?? apiKey,
      capabilities: CREDIT_FLOW_CONTROL + TANDA_RESUME + (isUpgraded ? HTTP_HINTS : 0),
    });
    const handshake = async () => {
      const reply = await this.request(wire.handshake, hello, 0);
      const { version, nodeId, maxFrame, capabilities } = reply;
      if (version !== 1 || (maxFrame > 0 && maxFrame < 64)) {
        const terms = `version ${version} and frames of ${maxFrame} bytes`;
        throw new ProtocolError(`${this.address} offers ${terms}, which the client cannot use`);
      }
      this.resumes = (capabilities & TANDA_RESUME) !== 0;
      this.#hasHttpHints = isUpgraded && (capabilities & HTTP_HINTS) !== 0;
      this.#inCluster = nodeId !== 0n;
      this.#maxFrame = maxFrame || DEFAULT_MAX_FRAME;
      this.inboundMax = Math.min(this.#maxFrame, INBOUND_BYTES_MAX);
    };
    await this.establish(dial, handshake, signal);
    this.#hasToken = token !== undefined;
    if (name) {
      this.#send(
        Op.ping,
        this.#nextId(),
        encode(wire.property, { key: "tanda:name", value: name }),
      );
    }
    this.keepAlive(keepaliveMs, () => this.#send(Op.ping, this.#nextId()));
  }

  /** Without authentication, even a node that cannot serve completes the handshake. */
  async checkReady(): Promise<void> {
    try {
      if (this.#inCluster) await this.request(wire.ping, encode(string, "tanda:ready"));
    } catch (error) {
      throw this.error ?? error;
    }
  }

  override async renewToken(token: string): Promise<void> {
    const body = encode(wire.property, { key: "tanda:token", value: token });
    this.#renewalId = this.#nextId();
    await this.request(wire.ping, body, this.#renewalId);
  }

  /** Sends an encoded request and returns its decoded reply. */
  request<R>(
    call: Call<never, R> | Call<unknown, R>,
    body: Uint8Array,
    id = this.#nextId(),
  ): Promise<R> {
    if (this.error) return Promise.reject(this.unsent(this.error));
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const { op, replyOp, reply } = call;
    const clearDeadline = UNTIMED.includes(op) ? noop : this.startDeadline();
    this.#pending.set(id, { resolve, reject, replyOp, reply, clearDeadline });
    this.#send(op, id, body);
    return promise as Promise<R>;
  }

  /** `resume` gets the number of deliveries that fit into the frame. */
  async consume(
    request: Decoded<typeof wire.consume.request>,
    receiver: Omit<Listener, "end">,
    resume: (room: number) => Decoded<typeof wire.resumption>,
  ): Promise<Stream> {
    if (this.error) throw this.unsent(this.error);
    let body = encode(wire.consume.request, request);
    const spare = this.#maxFrame - wire.HEADER_BYTES - body.length - wire.RESUMPTION_BYTES_MIN;
    const resumption = resume(this.resumes ? Math.max(0, spare / wire.HELD_BYTES) : Infinity);
    if (this.resumes) body = concat([body, encode(wire.resumption, resumption)]);
    const id = this.#nextId();
    const ended = Promise.withResolvers<TandaError | undefined>();
    // Deliveries can follow the reply before this function resumes.
    this.#listeners.set(id, { ...receiver, end: ended.resolve });
    const stream: Stream = {
      ended: ended.promise,
      grant: (credit) => this.#send(Op.credit, id, encode(wire.credit, credit)),
      cancel: async () => {
        this.#send(Op.cancelConsume, id);
        // A cancel has no reply. The pong marks the end of the deliveries that were in flight.
        await this.request(wire.ping, EMPTY).catch(() => {});
        ended.resolve(undefined);
      },
    };
    void ended.promise.then(() => this.#listeners.delete(id));
    try {
      if (this.#hasHttpHints) {
        stream.leaderAddr = (await this.request(HINTED_CONSUME, body, id)).leaderAddr;
      } else {
        await this.request(wire.consume, body, id);
      }
      return stream;
    } catch (error) {
      ended.resolve(undefined);
      throw error;
    }
  }

  disconnect(): void {
    this.#send(Op.disconnect, this.#nextId());
    this.destroy();
  }

  protected override onFrame(frame: Uint8Array): void {
    const input = new Reader(frame);
    const op = input.uint(1);
    const continues = (input.uint(1) & wire.CONTINUATION) !== 0;
    const id = input.uint(4);
    const body = this.#reassembly.add(op, id, input.bytes(), continues);
    if (!body) return;
    if (op === Op.ping) {
      if (!this.congested) this.#send(Op.pong, id);
      this.#onPing(body);
    } else if (op === Op.disconnect) {
      this.#onDisconnect();
    } else if (op === Op.error) {
      this.#onError(id, new Reader(body));
    } else if (op === Op.delivery && this.#listeners.has(id)) {
      const listener = this.#listeners.get(id);
      for (const message of wire.delivery.read(new Reader(body))) listener?.deliver(message);
    } else {
      this.#onReply(op, id, new Reader(body));
    }
    if (this.error && this.#pending.size === 0) this.destroy(this.error);
  }

  protected override onClose(error: TandaError): void {
    // With `TANDA_RESUME`, the broker answers each request that it accepts before `Disconnect`.
    const hadNoEffect = this.endAnnounced && this.resumes;
    for (const id of this.#pending.keys()) {
      this.#takePending(id)?.reject(hadNoEffect ? this.unsent(error) : this.unanswered(error));
    }
    this.#endStreams(error);
  }

  #onPing(body: Uint8Array): void {
    if (!CANCELLED.every((byte, index) => byte === body[index])) return;
    const { subscription, id } = wire.cancelled.read(new Reader(body.subarray(CANCELLED.length)));
    this.#listeners.get(subscription)?.revoke(id);
  }

  #onDisconnect(): void {
    const error = new ConnectionError(`${this.address} ended the connection`);
    this.drain(error);
    this.#endStreams(error);
  }

  #endStreams(error: TandaError): void {
    for (const listener of this.#listeners.values()) listener.end(this.unsent(error));
  }

  #onReply(op: number, id: number, body: Reader): void {
    const pending = this.#takePending(id);
    if (!pending) return;
    try {
      if (op !== pending.replyOp) throw new Error(`its opcode is ${op}, not ${pending.replyOp}`);
      pending.resolve(pending.reply.read(body));
    } catch (error) {
      const problem = `the reply of ${this.address} is unreadable: ${messageOf(error)}`;
      pending.reject(withUnknownOutcome(invalidFrame(problem)));
    }
  }

  #onError(id: number, body: Reader): void {
    const { errno, message, metadata } = wire.error.read(body);
    const error = new FilaError(errno, message, metadata);
    if (this.#hasToken && error.code === "Unauthorized" && id !== this.#renewalId) {
      // The token has expired. Subscriptions continue on a connection with a new one.
      this.destroy(new ConnectionError(`${this.address} ended the login: ${error.message}`));
      return;
    }
    this.#takePending(id)?.reject(error);
    this.#listeners.get(id)?.end(error);
    if (id === 0) this.destroy(error);
  }

  #takePending(id: number): Pending | undefined {
    const pending = this.#pending.get(id);
    this.#pending.delete(id);
    pending?.clearDeadline();
    return pending;
  }

  #send(op: number, id: number, body?: Uint8Array): void {
    if (!this.error) wire.writeFrames(this.output(), this.#maxFrame, op, id, body);
  }

  #nextId(): number {
    do this.#lastId = (this.#lastId % REQUEST_ID_MAX) + 1;
    while (this.#listeners.has(this.#lastId) || this.#pending.has(this.#lastId));
    return this.#lastId;
  }
}
