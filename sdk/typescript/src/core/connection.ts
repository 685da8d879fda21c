import { abortable, soon } from "./async.js";
import { Reader, Writer } from "./bytes.js";
import type { Target } from "./dialer.js";
import { ClosedError, ConnectionError, messageOf, ProtocolError, TandaError } from "./errors.js";
import { Intervals } from "./intervals.js";

/** The largest frame or reassembled reply that the client accepts. */
export const INBOUND_BYTES_MAX = 256 * 1024 * 1024;
const CONGESTION_BYTES = 4 * 1024 * 1024;
// Counting ticks instead of time keeps a blocked event loop from ending the connection.
const TICKS_PER_TIMEOUT = 4;
const DRAIN_MS = 5000;

/** The limits on a broker's silence. */
export interface Timeouts {
  requestTimeoutMs: number;
  tcpKeepaliveMs: number;
}

/** An open socket. */
export interface Transport {
  /** The bytes that were written but not yet sent. */
  readonly buffered: number;
  /** Sends whole frames, each with its length prefix. */
  write(frames: Uint8Array): void;
  /** Lets the process exit while the socket is open. */
  unref?(): void;
  close(): void;
}

/** What a transport reports to. */
export type Receiver = Pick<Connection, "receiveBytes" | "receiveFrame" | "destroy" | "address">;

/** Opens a socket, and calls `onOpen` once it may carry credentials. */
export type Dial = (receiver: Receiver, onOpen: () => void) => Transport;

/** What both protocols share: length-prefixed frames, coalesced writes and liveness checks. */
export abstract class Connection implements Target {
  readonly address: string;
  readonly ip: string | undefined;
  /** Whether the broker has announced that it may stop reading. */
  paused = false;
  /** Set if recovery continues while calls use the connection. It resolves with true on success. */
  recovered: Promise<boolean> | undefined;
  /** Why the connection takes no more requests, if it has ended or is draining. */
  error: TandaError | undefined;
  /** Whether the broker has announced the end of the connection. */
  endAnnounced = false;
  /** The limit on inbound frames, which the handshake raises. */
  protected inboundMax = 64 * 1024;

  readonly #timeouts: Timeouts;
  readonly #closed = Promise.withResolvers<TandaError>();
  readonly #destroyed = Promise.withResolvers<void>();
  readonly #deadlines = new Intervals();
  readonly #out = new Writer();
  #transport: Transport | undefined;
  #isDestroyed = false;
  /** The start of the next frame, which has `#needed` bytes as far as is known. */
  readonly #partial = new Writer();
  #needed = 0;
  #timer: ReturnType<typeof setInterval> | undefined;
  #drainTimer: ReturnType<typeof setTimeout> | undefined;
  #silentTicks = 0;
  #wroteSinceRead = false;
  #wroteAt = 0;
  #pingIfIdle: (() => void) | undefined;

  constructor({ address, ip }: Target, timeouts: Timeouts) {
    this.address = address;
    this.ip = ip;
    this.#timeouts = timeouts;
  }

  /** Resolves with `error` when the connection takes no more requests. */
  get closed(): Promise<TandaError> {
    return this.#closed.promise;
  }

  /** Resolves when no more replies can arrive. */
  get destroyed(): Promise<void> {
    return this.#destroyed.promise;
  }

  /** Whether the peer reads too slowly for optional writes. */
  get congested(): boolean {
    return this.#out.length + (this.#transport?.buffered ?? 0) > CONGESTION_BYTES;
  }

  /** Receives part of a byte stream. */
  receiveBytes(chunk: Uint8Array): void {
    this.#silentTicks = 0;
    let rest = chunk;
    if (this.#partial.length > 0) {
      this.#partial.bytes(chunk);
      if (this.#partial.length < this.#needed) return;
      rest = this.#partial.take();
    }
    while (!this.#isDestroyed) {
      this.#needed = 4 + (rest.length < 4 ? 0 : new Reader(rest).uint(4));
      if (!this.#accepts(this.#needed - 4)) break;
      if (rest.length < this.#needed) {
        this.#partial.bytes(rest);
        break;
      }
      this.receiveFrame(rest.subarray(4, this.#needed));
      rest = rest.subarray(this.#needed);
    }
  }

  /** Receives one frame without its length prefix. */
  receiveFrame(frame: Uint8Array): void {
    if (this.#isDestroyed || !this.#accepts(frame.length)) return;
    this.#silentTicks = 0;
    this.#wroteSinceRead = false;
    try {
      this.onFrame(frame);
      this.#pingIfIdle?.();
    } catch (cause) {
      const message = `${this.address} sent an invalid frame: ${messageOf(cause)}`;
      this.destroy(cause instanceof TandaError ? cause : new ProtocolError(message, { cause }));
    }
  }

  /** Ends the connection at once and fails everything that awaits a reply. */
  destroy(error: TandaError = new ClosedError()): void {
    if (this.#isDestroyed) return;
    this.#isDestroyed = true;
    this.#stopWriting(error);
    this.#partial.take();
    clearTimeout(this.#drainTimer);
    this.#deadlines.close();
    this.#transport?.close();
    this.#destroyed.resolve();
    this.onClose(error);
  }

  /** Replaces the token of the login. After a refusal, the previous token still applies. */
  abstract renewToken(token: string): Promise<void>;

  protected abstract onFrame(frame: Uint8Array): void;
  protected abstract onClose(error: TandaError): void;

  /** Dials and runs `handshake`. Any failure closes the socket. */
  protected async establish(
    dial: Dial,
    handshake: () => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted();
    try {
      const opened = Promise.withResolvers<void>();
      this.#transport = dial(this, opened.resolve);
      await abortable(Promise.race([opened.promise, this.closed]), signal);
      if (!this.error) await abortable(handshake(), signal);
      if (this.error) throw this.error;
    } catch (error) {
      const reason = this.error ?? error;
      this.destroy();
      throw reason;
    }
  }

  /** Sends nothing more, but reads replies until the socket closes or `DRAIN_MS` have passed. */
  protected drain(error: TandaError): void {
    if (this.error) return;
    this.endAnnounced = true;
    this.#stopWriting(error);
    this.#drainTimer = setTimeout(() => this.destroy(error), DRAIN_MS);
  }

  /** The buffer for the next frames. All frames of one callback share a write. */
  protected output(): Writer {
    if (this.#out.length === 0) soon(() => this.#flush());
    return this.#out;
  }

  /**
   * Pings the peer regularly, and ends the connection after `silenceMs` of silence. With 0, it does
   * so only after an unanswered write, because TCP keepalive stops while data is unacknowledged.
   */
  protected keepAlive(silenceMs: number, ping: () => void): void {
    const timeoutMs = silenceMs || 2 * this.#timeouts.tcpKeepaliveMs;
    if (this.error || timeoutMs === 0) return;
    this.#timer = setInterval(() => {
      if (silenceMs === 0 && (this.paused || !this.#wroteSinceRead)) this.#silentTicks = 0;
      else if (this.#silentTicks++ < TICKS_PER_TIMEOUT) ping();
      else this.destroy(new ConnectionError(`${this.address} was silent for ${timeoutMs} ms`));
    }, timeoutMs / TICKS_PER_TIMEOUT);
  }

  /**
   * Also pings when a frame arrives, if the client has not written for `idleMs`. A browser runs the
   * timers of a hidden tab only once a minute, and a broker that is delivering sends no ping.
   */
  protected pingOnReceipt(idleMs: number, ping: () => void): void {
    this.#pingIfIdle = () => {
      if (this.#out.length === 0 && performance.now() - this.#wroteAt >= idleMs) ping();
    };
  }

  /**
   * Ends the connection if a reply is overdue, as the two sides may then disagree on its state.
   * Returns a function that clears the deadline.
   */
  protected startDeadline(): () => void {
    const timeoutMs = this.#timeouts.requestTimeoutMs;
    let ticks = 0;
    return this.#deadlines.start(timeoutMs / TICKS_PER_TIMEOUT, () => {
      // A pause can end just before the next tick, which therefore does not count.
      ticks = this.paused ? -1 : ticks + 1;
      if (ticks < TICKS_PER_TIMEOUT) return;
      this.destroy(new ConnectionError(`${this.address} gave no reply in ${timeoutMs} ms`));
    });
  }

  /** The error of a request that was sent but not answered when the connection ended. */
  protected unanswered(cause: TandaError): TandaError {
    if (cause instanceof ClosedError) return new ClosedError({ outcomeUnknown: true });
    const message = `the connection ended before the reply: ${cause.message}`;
    return new ConnectionError(message, { cause, outcomeUnknown: true });
  }

  /** The error of a call that found the connection already ended. */
  protected unsent(cause: TandaError): TandaError {
    if (cause instanceof ClosedError || (cause instanceof ConnectionError && cause.retryable))
      return cause;
    return new ConnectionError(`the connection ended: ${cause.message}`, { cause });
  }

  #stopWriting(error: TandaError): void {
    this.#flush();
    this.error ??= error;
    clearInterval(this.#timer);
    this.#closed.resolve(error);
  }

  #accepts(size: number): boolean {
    if (size <= this.inboundMax) return true;
    const problem = `${this.address} sent a frame of ${size} bytes, above ${this.inboundMax}`;
    this.destroy(new ProtocolError(`${problem}; check the port and the TLS setting`));
    return false;
  }

  #flush(): void {
    const frames = this.#out.take();
    if (frames.length === 0 || this.error) return;
    this.#wroteSinceRead = true;
    this.#wroteAt = performance.now();
    this.#transport?.write(frames);
  }
}
