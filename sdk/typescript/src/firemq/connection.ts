import { Condition, sleep } from "../core/async.js";
import { Connection, type Dial, INBOUND_BYTES_MAX, type Timeouts } from "../core/connection.js";
import type { Target } from "../core/dialer.js";
import { ProtocolError, type TandaError } from "../core/errors.js";
import { FireError, NackedError, UnroutableError } from "./errors.js";
import { widen } from "./msgpack.js";
import { type Fields, type Frame, Op, readFrame, writeFrame } from "./protocol.js";

const HEARTBEAT_SECONDS_MAX = 65_535;
const CONGESTION_POLL_MS = 5;

export interface Settings extends Timeouts {
  hello: object;
  maxInFlight: number;
  onFlow(paused: boolean): void;
  /** Receives an error that answers no request. */
  onError(error: FireError): void;
}

/** Receives the frames of one subscription. */
export interface Listener {
  deliver(frame: Frame): void;
  /** The broker has ended the subscription. */
  cancelled(error: FireError): void;
}

/** A message that is ready to be sent. The connection sets `header.seq`. */
export interface Outgoing {
  header: { seq: unknown; exchange: string | undefined; key: string };
  body: Uint8Array;
  confirm: boolean;
  resolve(): void;
  reject(error: unknown): void;
}

/** The FireMQ protocol on one connection: requests, confirms, deliveries and flow control. */
export class FireConnection extends Connection {
  readonly listeners = new Map<number, Listener>();
  heartbeatMs = 0;

  readonly #settings: Settings;
  readonly #requests = new Map<number, PromiseWithResolvers<Frame>>();
  readonly #unconfirmed = new Map<number, Outgoing>();
  readonly #progress = new Condition();
  #welcome: PromiseWithResolvers<void> | undefined = Promise.withResolvers();
  #maxFrame = this.inboundMax;
  #lastId = 0;
  #lastSeq = 0;
  #closing = false;

  constructor(target: Target, settings: Settings) {
    super(target, settings);
    this.#settings = settings;
  }

  async open(dial: Dial, signal: AbortSignal, token?: string): Promise<void> {
    const handshake = async () => {
      this.send(Op.hello, { ...this.#settings.hello, ...(token && tokenLogin(token)) });
      await this.#welcome?.promise;
    };
    await this.establish(dial, handshake, signal);
  }

  override async renewToken(token: string): Promise<void> {
    if (!this.#closing) await this.request(Op.hello, tokenLogin(token));
  }

  /** Whether `publish` may be called. */
  get writable(): boolean {
    const hasRoom = this.#unconfirmed.size < this.#settings.maxInFlight;
    return hasRoom && !this.paused && !this.congested && !this.error;
  }

  /** Waits until `writable` may have changed. */
  progress(): Promise<void> {
    // A browser's WebSocket has no event for an emptied send buffer.
    return this.congested ? sleep(CONGESTION_POLL_MS) : this.#progress.wait();
  }

  async confirmed(): Promise<void> {
    while (this.#unconfirmed.size > 0) await this.#progress.wait();
  }

  nextId(): number {
    this.#lastId = (this.#lastId % 0xffff_ffff) + 1;
    return this.#lastId;
  }

  send(op: number, header: object, payload?: Uint8Array): void {
    if (!this.error) writeFrame(this.output(), this.#maxFrame, op, header, payload);
  }

  async request(op: number, header: object): Promise<Frame> {
    if (this.error) throw this.unsent(this.error);
    const rid = this.nextId();
    this.send(op, { ...header, rid });
    const reply = Promise.withResolvers<Frame>();
    this.#requests.set(rid, reply);
    const clear = this.startDeadline();
    reply.promise.then(clear, clear);
    return reply.promise;
  }

  publish(message: Outgoing): void {
    try {
      if (message.confirm) message.header.seq = widen(this.#lastSeq + 1);
      this.send(Op.publish, message.header, message.body);
      if (message.confirm) this.#unconfirmed.set(++this.#lastSeq, message);
      else message.resolve();
    } catch (error) {
      message.reject(error);
    }
  }

  /** Asks the broker to close. It answers once it has handled all earlier frames. */
  async close(): Promise<void> {
    this.#closing = true;
    this.send(Op.close, { code: 200 });
    await this.closed;
  }

  protected override onFrame(bytes: Uint8Array): void {
    const frame = readFrame(bytes);
    const { op, header } = frame;
    if (op === Op.deliver) this.listeners.get(header.uint("sub"))?.deliver(frame);
    else if (op === Op.confirm) this.#onConfirm(header);
    else if (op === Op.return) this.#refuse(header, UnroutableError);
    else if (op === Op.welcome) this.#onWelcome(header);
    else if (op === Op.error) this.#onError(header);
    else if (op === Op.close) this.#onCloseFrame(header);
    else if (op === Op.flow) this.#onFlow(header.flag("pause"));
    else if (op === Op.cancelled) this.#onCancelled(header);
    else if (op === Op.ping && !this.congested) this.send(Op.pong, {});
    else if (op === Op.ok || op === Op.getOk) this.#takeRequest(header)?.resolve(frame);
  }

  protected override onClose(cause: TandaError): void {
    const error = this.unanswered(cause);
    for (const pending of this.#requests.values()) pending.reject(error);
    for (const message of this.#unconfirmed.values()) message.reject(error);
    this.#requests.clear();
    this.#unconfirmed.clear();
    this.#welcome?.resolve();
    if (this.paused) this.#settings.onFlow(false);
    this.#progress.notify();
  }

  #onWelcome(header: Fields): void {
    const version = header.uint("ver");
    if (!this.#welcome || version !== 1) {
      throw new ProtocolError(`${this.address} sent an unexpected welcome for version ${version}`);
    }
    this.#maxFrame = Math.max(header.uint("max_frame"), this.#maxFrame);
    // A message that was published over another protocol can exceed `max_frame`.
    this.inboundMax = INBOUND_BYTES_MAX;
    this.heartbeatMs = 1000 * Math.min(header.uint("heartbeat"), HEARTBEAT_SECONDS_MAX);
    const ping = () => this.send(Op.ping, {});
    this.keepAlive(2 * this.heartbeatMs, ping);
    if (this.heartbeatMs > 0) this.pingOnReceipt(this.heartbeatMs / 2, ping);
    this.#welcome.resolve();
    this.#welcome = undefined;
  }

  #onConfirm(header: Fields): void {
    if (header.flag("nack")) this.#refuse(header, NackedError);
    const upto = header.uint("upto");
    for (const [seq, message] of this.#unconfirmed) {
      if (seq > upto) break;
      this.#unconfirmed.delete(seq);
      message.resolve();
    }
    this.#progress.notify();
  }

  #refuse(header: Fields, kind: typeof FireError): void {
    const seq = header.uint("seq");
    this.#unconfirmed.get(seq)?.reject(errorOf(header, kind));
    this.#unconfirmed.delete(seq);
  }

  #onError(header: Fields): void {
    const error = errorOf(header);
    const request = this.#takeRequest(header);
    request?.reject(error);
    if (header.flag("fatal") || this.#welcome) this.destroy(error);
    else if (!request) this.#settings.onError(error);
  }

  #onCloseFrame(header: Fields): void {
    if (!this.#closing) this.send(Op.close, { code: 200 });
    this.destroy(this.#closing ? undefined : this.unsent(errorOf(header)));
  }

  #onFlow(paused: boolean): void {
    if (paused === this.paused) return;
    this.paused = paused;
    this.#settings.onFlow(paused);
    this.#progress.notify();
  }

  #onCancelled(header: Fields): void {
    const sub = header.uint("sub");
    this.listeners.get(sub)?.cancelled(errorOf(header));
    this.listeners.delete(sub);
  }

  #takeRequest(header: Fields): PromiseWithResolvers<Frame> | undefined {
    const rid = header.uint("rid");
    const request = this.#requests.get(rid);
    this.#requests.delete(rid);
    return request;
  }
}

function tokenLogin(token: string): object {
  return { auth: { mech: "plain", user: "", pass: token } };
}

function errorOf(header: Fields, kind = FireError): FireError {
  return new kind(header.uint("code"), header.string("msg"));
}
