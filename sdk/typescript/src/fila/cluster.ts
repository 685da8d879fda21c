import { backoff, noop, onAbort, sleep } from "../core/async.js";
import { BrokerError, ConnectionError, type TandaError } from "../core/errors.js";
import { Link } from "../core/link.js";
import type { ClientOptions } from "../core/options.js";
import type { FilaConnection } from "./connection.js";
import { hasCode } from "./errors.js";

const NODES_MAX = 64;
const ROUTES_MAX = 65_536;
const OVERLOAD_RETRIES_MAX = 8;
const RETRY_AFTER_MS_MAX = 60_000;
const HINT_PAUSE_MS = 1000;

export type Open = (address: string, link: Link<FilaConnection>) => Promise<FilaConnection>;

interface Policy {
  /** The connection for the first attempt. Default: the link's. */
  via?: FilaConnection | undefined;
  /** Decides whether to send the request again after an attempt that may have taken effect. */
  repeat(error: TandaError): boolean;
  signal?: AbortSignal | undefined;
}

/**
 * One connection per node, the queues' leaders, and the rules for retrying a request.
 * The link keeps one of the connections open. The others are opened on demand.
 */
export class Cluster {
  readonly link: Link<FilaConnection>;
  /** Counts the changes of `leaderOf`. */
  routeVersion = 0;

  readonly #open: Open;
  /** The seeds and the nodes that were reached, with the next one to try first. */
  readonly #addresses: Set<string>;
  readonly #connections = new Map<string, Promise<FilaConnection>>();
  readonly #leaders = new Map<string, FilaConnection>();
  #ignoreHintsUntil = 0;

  constructor(seeds: string[], open: Open, options: ClientOptions) {
    this.#addresses = new Set(seeds);
    this.#open = open;
    this.link = new Link(() => this.#connectAny(), options);
  }

  leaderOf(queue: string): FilaConnection | undefined {
    return this.#leaders.get(queue);
  }

  setLeader(queue: string, connection: FilaConnection): void {
    if (connection.error || this.#leaders.get(queue) === connection) return;
    if (this.#leaders.size >= ROUTES_MAX) this.#leaders.clear();
    this.#leaders.set(queue, connection);
    this.routeVersion++;
  }

  /** Connects to a queue's leader in the background. Until then, the broker forwards. */
  followHint(queue: string, address: string): void {
    if (performance.now() < this.#ignoreHintsUntil) return;
    this.#connect(address).then(
      (connection) => this.setLeader(queue, connection),
      () => {
        this.#ignoreHintsUntil = performance.now() + HINT_PAUSE_MS;
      },
    );
  }

  /** Runs `attempt` until it succeeds, through overload, redirects, elections and reconnects. */
  async run<T>(attempt: (connection: FilaConnection) => Promise<T>, policy: Policy): Promise<T> {
    const { link } = this;
    let { via } = policy;
    let overloads = 0;
    let failovers = 0;
    let deadline: number | undefined;
    for (;;) {
      const connection = via && !via.error ? via : (link.current ?? (await link.ready()));
      policy.signal?.throwIfAborted();
      try {
        return await attempt(connection);
      } catch (error) {
        if (hasCode(error, "ChannelFull") && overloads < OVERLOAD_RETRIES_MAX) {
          const askedMs = Math.min(Number(error.metadata.retry_after_ms) || 0, RETRY_AFTER_MS_MAX);
          await sleep(Math.max(askedMs, backoff(overloads++, 50, 2000)), link.signal);
          continue;
        }
        deadline ??= performance.now() + link.waitMs;
        if (!isFailover(error) || performance.now() > deadline) throw error;
        if (error.outcomeUnknown && !policy.repeat(error)) throw error;
        if (failovers++ > 0) await sleep(backoff(failovers - 2, 25, 500), link.signal);
        via = await this.#redirect(connection, error);
      }
    }
  }

  /** Chooses the node for the next attempt. Without one, the attempt uses the link. */
  async #redirect(from: FilaConnection, error: TandaError): Promise<FilaConnection | undefined> {
    if (hasCode(error, "NotLeader") && error.metadata.leader_addr) {
      return this.#connect(error.metadata.leader_addr).catch(() => undefined);
    }
    if (from.error) return undefined;
    this.#forget(from);
    if (from === this.link.current && this.#addresses.size > 1) {
      this.#tryLast(from.address);
      await this.#connectAny().then((other) => this.link.use(other), noop);
    }
    return undefined;
  }

  async #connectAny(): Promise<FilaConnection> {
    let failure: unknown;
    for (const address of [...this.#addresses]) {
      try {
        return await this.#connect(address);
      } catch (error) {
        if (error instanceof BrokerError && !error.retryable) throw error;
        this.#tryLast(address);
        failure = error;
      }
    }
    throw failure;
  }

  async #connect(address: string): Promise<FilaConnection> {
    const known = this.#connections.get(address);
    if (known) return known;
    if (this.#connections.size >= NODES_MAX) {
      throw new ConnectionError(`${address} would exceed the limit of ${NODES_MAX} nodes`);
    }
    const opening = this.#open(address, this.link);
    this.#connections.set(address, opening);
    void this.#watch(address, opening);
    return opening;
  }

  async #watch(address: string, opening: Promise<FilaConnection>): Promise<void> {
    try {
      const connection = await opening;
      if (this.#addresses.size < NODES_MAX) this.#addresses.add(address);
      const unregister = onAbort(this.link.signal, () => connection.disconnect());
      await connection.closed;
      unregister();
      this.#forget(connection);
      this.#tryLast(address);
    } catch {
      // The callers of `#connect` receive the error.
    }
    this.#connections.delete(address);
  }

  #forget(connection: FilaConnection): void {
    for (const [queue, leader] of this.#leaders) {
      if (leader === connection) this.#leaders.delete(queue);
    }
  }

  #tryLast(address: string): void {
    if (this.#addresses.delete(address)) this.#addresses.add(address);
  }
}

/** Whether another node, or a later attempt, can serve the request. */
export function isFailover(error: unknown): error is TandaError {
  return (
    error instanceof ConnectionError ||
    hasCode(error, "NotLeader", "NodeNotReady", "AuthStateStale")
  );
}
