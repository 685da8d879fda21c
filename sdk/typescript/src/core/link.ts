import { abortable, backoff, settledWithin, sleep } from "./async.js";
import type { Connection } from "./connection.js";
import {
  BrokerError,
  ClosedError,
  ConnectionError,
  integer,
  messageOf,
  TandaError,
} from "./errors.js";
import { Log } from "./log.js";
import { TokenLogin } from "./login.js";
import type { ClientOptions, Status } from "./options.js";

export const WAIT_MS_DEFAULT = 10_000;
export const CONNECT_TIMEOUT_MS_DEFAULT = 10_000;
const FAILURES_PER_REMINDER = 8;
/** How long a broker that has announced its stop is expected back. */
const RESTART_MS = 10_000;
const TCP_KEEPALIVE_MS_MAX = 32_767_000; // This is the limit of Linux.

/** Keeps one connection open: reconnects with backoff, and lets calls wait for the result. */
export class Link<C extends Connection> {
  readonly log: Log;
  readonly waitMs: number;
  readonly connectTimeoutMs: number;
  readonly requestTimeoutMs: number;
  readonly tcpKeepaliveMs: number;
  readonly maxInFlight: number;
  /** Why the link closed itself, if it did. */
  failure: TandaError | undefined;
  /** The connection that is current, or was until it ended. */
  latest: C | undefined;

  readonly #open: () => Promise<C>;
  readonly #options: ClientOptions;
  readonly #login: TokenLogin | undefined;
  readonly #stop = new AbortController();
  readonly #waiters = new Set<PromiseWithResolvers<C>>();
  #connection: C | undefined;
  #lastError: TandaError | undefined;
  #isReconnecting = false;
  #restartEndsAt = 0;

  constructor(open: () => Promise<C>, options: ClientOptions) {
    this.#open = open;
    this.#options = options;
    this.log = new Log(options.log);
    this.#login = options.token === undefined ? undefined : new TokenLogin(options.token, this);
    this.waitMs = integer("waitMs", options.waitMs ?? WAIT_MS_DEFAULT, 0);
    const { connectTimeoutMs = CONNECT_TIMEOUT_MS_DEFAULT } = options;
    this.connectTimeoutMs = integer("connectTimeoutMs", connectTimeoutMs, 1);
    const { requestTimeoutMs = 60_000, tcpKeepaliveMs = 30_000 } = options;
    this.requestTimeoutMs = integer("requestTimeoutMs", requestTimeoutMs, 1);
    this.tcpKeepaliveMs = integer("tcpKeepaliveMs", tcpKeepaliveMs, 0, TCP_KEEPALIVE_MS_MAX);
    this.maxInFlight = integer("maxInFlight", options.maxInFlight ?? 1024, 1);
  }

  /** Aborted with a `ClosedError` when the link closes. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** The connection, if it is open. */
  get current(): C | undefined {
    return this.#connection?.error ? undefined : this.#connection;
  }

  /** Opens the first connection. A failure is not retried, since it is often a mistake. */
  async start(): Promise<void> {
    try {
      this.#options.signal?.throwIfAborted();
      this.use(await abortable(this.#open(), this.#options.signal));
    } catch (error) {
      this.#stop.abort(new ClosedError());
      throw error;
    }
  }

  /** Calls `dial`, with a token if the client uses them. */
  logIn(dial: (token?: string) => Promise<C>): Promise<C> {
    return this.#login ? this.#login.open(dial) : dial();
  }

  /** Makes `connection` the current one. The previous connection stays open. */
  use(connection: C): void {
    if (this.signal.aborted) connection.destroy();
    if (this.signal.aborted || connection === this.#connection) return;
    this.#connection = connection;
    this.latest = connection;
    this.#reportConnected(connection).catch(this.fail);
    for (const waiter of this.#waiters) waiter.resolve(connection);
    void connection.closed.then((error) => {
      if (connection === this.#connection) this.#reconnect(error, connection).catch(this.fail);
    });
  }

  /** Waits for a connection, but at most `leftMs`, which is what the call has left of `waitMs`. */
  async ready(leftMs = this.waitMs): Promise<C> {
    this.signal.throwIfAborted();
    if (this.current) return this.current;
    const waiter = Promise.withResolvers<C>();
    this.#waiters.add(waiter);
    const timer = setTimeout(() => {
      const cause = this.#lastError;
      const message = `no connection within ${this.waitMs} ms: ${cause?.message}`;
      waiter.reject(new ConnectionError(message, { cause }));
    }, leftMs);
    try {
      return await abortable(waiter.promise, this.signal);
    } finally {
      clearTimeout(timer);
      this.#waiters.delete(waiter);
    }
  }

  /** Waits for `work`, but at most `timeoutMs`, and only as long as the connection lasts. */
  async whileConnected(timeoutMs: number, work: Promise<unknown>): Promise<void> {
    await settledWithin(timeoutMs, Promise.race([work, this.latest?.destroyed]));
  }

  report(status: Status): void {
    this.log.callBack("onStatus", () => this.#options.onStatus?.(status));
  }

  /** Closes the link after an error has ended a task, so that no call waits for that task. */
  readonly fail = (cause: unknown): void => {
    this.close(new TandaError(`a background task failed: ${messageOf(cause)}`, { cause }));
  };

  close(error?: TandaError): void {
    if (this.signal.aborted) return;
    this.failure = error;
    if (error) this.log.write("the client has stopped", error);
    this.#stop.abort(new ClosedError(error && { cause: error }));
    this.#connection?.destroy();
    this.#connection = undefined;
    this.report({ state: "closed", error });
  }

  async #reportConnected({ address, recovered }: C): Promise<void> {
    if (recovered && !(await recovered)) return;
    if (this.#isReconnecting) this.log.write("reconnected", address);
    this.#isReconnecting = false;
    this.report({ state: "connected", address });
  }

  async #reconnect(error: TandaError, { endAnnounced, destroyed }: C): Promise<void> {
    this.#connection = undefined;
    this.#lastError = error;
    const { reconnect = {} } = this.#options;
    if (error instanceof ClosedError) return this.close();
    if (!reconnect && endAnnounced) await destroyed;
    if (!reconnect) return this.close(error);
    this.log.write("reconnecting", error);
    if (!this.#isReconnecting) this.report({ state: "reconnecting", error });
    this.#isReconnecting = true;
    const { initialDelayMs = 100, maxDelayMs = 5000 } = reconnect;
    // A broker that ends each new connection must not cause a busy loop.
    const atOnce = endAnnounced && performance.now() >= this.#restartEndsAt;
    if (endAnnounced) this.#restartEndsAt = performance.now() + Math.max(RESTART_MS, this.waitMs);
    for (let attempt = atOnce ? -1 : 0; !this.signal.aborted; attempt++) {
      try {
        // With a longer delay, a call could fail although the broker was back within `waitMs`.
        if (performance.now() < this.#restartEndsAt) attempt = Math.min(attempt, 1);
        const delayMs = backoff(attempt, initialDelayMs, maxDelayMs);
        if (attempt >= 0) await sleep(delayMs * (1 - Math.random() / 2), this.signal);
        return this.use(await this.#open());
      } catch (cause) {
        if (cause instanceof BrokerError && !cause.retryable) return this.close(cause);
        this.#lastError =
          cause instanceof TandaError ? cause : new ConnectionError(messageOf(cause), { cause });
        if (attempt % FAILURES_PER_REMINDER === FAILURES_PER_REMINDER - 1 && !this.signal.aborted) {
          this.log.write("still reconnecting", this.#lastError);
        }
      }
    }
  }
}
