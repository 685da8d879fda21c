import { abortable, backoff, onAbort } from "../core/async.js";
import { Dialer, type Opener, type Target } from "../core/dialer.js";
import { CONNECT_TIMEOUT_MS_DEFAULT } from "../core/link.js";
import { lookup } from "../core/socket.js";
import { type Endpoint, splitAddress } from "./endpoint.js";
import { WatchConnection } from "./watch-connection.js";

/** Opens the connection that a client's watches share, whenever one of them needs it. */
export class WatchLink {
  readonly #endpoint: Endpoint;
  readonly #closed: AbortSignal;
  #connection: WatchConnection | undefined;
  #previous: Target | undefined;
  #opening: Promise<WatchConnection> | undefined;
  /** Until this time, `open` repeats its outcome, so that many watches cause one attempt. */
  #retryAt = 0;
  #failures = 0;

  constructor(endpoint: Endpoint, closed: AbortSignal) {
    this.#endpoint = endpoint;
    this.#closed = closed;
    onAbort(closed, () => this.#connection?.destroy(closed.reason));
  }

  get current(): WatchConnection | undefined {
    return this.#connection?.error ? undefined : this.#connection;
  }

  open(): Promise<WatchConnection> {
    if (!this.#opening || performance.now() >= this.#retryAt) this.#opening = this.#dial();
    return this.#opening;
  }

  async #dial(): Promise<WatchConnection> {
    if (this.#connection?.hasAnswered) this.#failures = 0;
    this.#connection = undefined;
    this.#retryAt = Infinity;
    try {
      const dialer = new Dialer(this.#opener, CONNECT_TIMEOUT_MS_DEFAULT, this.#previous);
      this.#connection = await dialer.dial(this.#endpoint.addresses, this.#closed);
      if (this.#closed.aborted) this.#connection.destroy(this.#closed.reason);
      return this.#connection;
    } finally {
      const delayMs = backoff(this.#failures++, 50, 1000) * (1 - Math.random() / 2);
      this.#retryAt = performance.now() + delayMs;
    }
  }

  readonly #opener: Opener<WatchConnection> = {
    lookup: (address) => lookup(splitAddress(address).host),
    open: async (attempt, signal) => {
      const dial = await abortable(this.#endpoint.dialWatches(attempt), signal);
      const connection = new WatchConnection(attempt.address);
      await connection.open(dial, signal);
      this.#previous = attempt;
      return connection;
    },
    discard: (connection) => connection.destroy(),
  };
}
