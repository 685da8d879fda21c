import { abortable, deferred } from "./async.js";
import { Reader, Writer } from "./bytes.js";
import { ClosedError, ConnectionError, messageOf, ProtocolError, TandaError } from "./errors.js";

/** The largest frame or reassembled reply that the client accepts. */
export const INBOUND_BYTES_MAX = 256 * 1024 * 1024;
const CONGESTION_BYTES = 4 * 1024 * 1024;

/** An open socket. */
export interface Transport {
  /** The bytes that were written but not yet sent. */
  readonly buffered: number;
  /** Sends whole frames, each with its length prefix. */
  write(frames: Uint8Array): void;
  close(): void;
}

/** What a transport reports to. */
export type Receiver = Pick<Connection, "receiveBytes" | "receiveFrame" | "destroy" | "address">;

/** Opens a socket, and calls `onOpen` once it may carry credentials. */
export type Dial = (receiver: Receiver, onOpen: () => void) => Transport;

/** What both protocols share: length-prefixed frames, coalesced writes and liveness checks. */
export abstract class Connection {
  readonly address: string;
  /** Why the connection ended, if it has. */
  error: TandaError | undefined;
  /** The limit on inbound frames, which the handshake raises. */
  protected inboundMax = 64 * 1024;

  readonly #closed = deferred<TandaError>();
  readonly #out = new Writer();
  #transport: Transport | undefined;
  /** The start of the next frame, which has `#needed` bytes as far as is known. */
  readonly #partial = new Writer();
  #needed = 0;
  #timer: ReturnType<typeof setInterval> | undefined;
  #silentTicks = 0;

  constructor(address: string) {
    this.address = address;
  }

  /** Resolves with `error` when the connection ends. */
  get closed(): Promise<TandaError> {
    return this.#closed.promise;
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
    while (!this.error) {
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
    if (this.error || !this.#accepts(frame.length)) return;
    this.#silentTicks = 0;
    try {
      this.onFrame(frame);
    } catch (cause) {
      const message = `${this.address} sent an invalid frame: ${messageOf(cause)}`;
      this.destroy(cause instanceof TandaError ? cause : new ProtocolError(message, { cause }));
    }
  }

  /** Ends the connection at once and fails everything that awaits a reply. */
  destroy(error: TandaError = new ClosedError()): void {
    if (this.error) return;
    this.#flush();
    this.error = error;
    this.#partial.take();
    clearInterval(this.#timer);
    this.#transport?.close();
    this.#closed.resolve(error);
    this.onClose(error);
  }

  /** Replaces the token of the login. After a refusal, the previous token still applies. */
  abstract renewToken(token: string): Promise<void>;

  protected abstract onFrame(frame: Uint8Array): void;
  protected abstract onClose(error: TandaError): void;

  /** Dials and runs `handshake`, both within `timeoutMs`. */
  protected async establish(
    dial: Dial,
    handshake: () => Promise<void>,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    signal.throwIfAborted();
    const timer = setTimeout(() => {
      this.destroy(new ConnectionError(`${this.address} did not answer within ${timeoutMs} ms`));
    }, timeoutMs);
    try {
      const opened = deferred();
      this.#transport = dial(this, opened.resolve);
      await abortable(Promise.race([opened.promise, this.closed]), signal);
      if (!this.error) await abortable(handshake(), signal);
      if (this.error) throw this.error;
    } catch (error) {
      const reason = this.error ?? error;
      this.destroy();
      throw reason;
    } finally {
      clearTimeout(timer);
    }
  }

  /** The buffer for the next frames. All frames of one turn of the event loop share a write. */
  protected output(): Writer {
    if (this.#out.length === 0) queueMicrotask(() => this.#flush());
    return this.#out;
  }

  /** Pings the peer regularly, and ends the connection after `timeoutMs` of silence. */
  protected keepAlive(timeoutMs: number, ping: () => void): void {
    if (this.error || timeoutMs === 0) return;
    // Counting ticks instead of time keeps a blocked event loop from ending the connection.
    this.#timer = setInterval(() => {
      if (this.#silentTicks++ < 4) return ping();
      this.destroy(new ConnectionError(`${this.address} was silent for ${timeoutMs} ms`));
    }, timeoutMs / 4);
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

  #accepts(size: number): boolean {
    if (size <= this.inboundMax) return true;
    const problem = `${this.address} sent a frame of ${size} bytes, above ${this.inboundMax}`;
    this.destroy(new ProtocolError(`${problem}; check the port and the TLS setting`));
    return false;
  }

  #flush(): void {
    const frames = this.#out.take();
    if (frames.length > 0 && !this.error) this.#transport?.write(frames);
  }
}
