import { backoff, noop, settledWithin, sleep } from "../core/async.js";
import { ConnectionError, type TandaError } from "../core/errors.js";
import { Link } from "../core/link.js";
import type { ClientOptions } from "../core/options.js";
import type { FilaConnection } from "./connection.js";
import { hasCode, isInterruption } from "./errors.js";
import { type Network, NODES_MAX, Pool } from "./pool.js";

const ROUTES_MAX = 65_536;
const OVERLOAD_RETRIES_MAX = 8;
const RETRY_AFTER_MS_MAX = 60_000;
const HINT_PAUSE_MS = 1000;
const REDIRECT_WAIT_MS = 1000;

interface Policy {
  /** The connection for the first attempt. Default: the link's. */
  via?: FilaConnection | undefined;
  /** Decides whether to send the request again after an attempt that may have taken effect. */
  repeat(error: TandaError): boolean;
  /** Resolves when the request may be sent again. */
  turn?(): Promise<void>;
  signal?: AbortSignal | undefined;
}

/**
 * The queues' leaders, and the rules for retrying a request.
 * The link keeps one of the pool's connections open. The others are opened on demand.
 */
export class Cluster {
  readonly link: Link<FilaConnection>;
  /** Counts the changes of `leaderOf`. */
  routeVersion = 0;

  readonly #pool: Pool;
  /** The seeds and the nodes that were reached. */
  readonly #addresses: Set<string>;
  /** The only addresses that the client may use, if there is such a limit, by their lower case. */
  readonly #allowed: Map<string, string> | undefined;
  readonly #leaders = new Map<string, FilaConnection>();
  #failover: Promise<void> | undefined;
  #ignoreHintsUntil = 0;

  constructor(seeds: string[], network: Network, options: ClientOptions) {
    this.#addresses = new Set(seeds);
    if (network.onlySeeds) this.#allowed = new Map(seeds.map((it) => [it.toLowerCase(), it]));
    this.link = new Link(() => this.#pool.connectAny([...this.#addresses]), options);
    this.#pool = new Pool(network, this.link, (connection) => {
      if (this.#addresses.size < NODES_MAX) this.#addresses.add(connection.address);
      void connection.closed.then(() => this.#forget(connection));
    });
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

  /** Like `connectToLeader`, for hints that repeat with each reply. It pauses after a failure. */
  followHint(queue: string, named: string, from: FilaConnection): void {
    if (performance.now() >= this.#ignoreHintsUntil) void this.connectToLeader(queue, named, from);
  }

  /**
   * Connects to the address that the node `from` has named as a queue's leader. Until then, and if
   * the result is `undefined`, that node forwards.
   */
  async connectToLeader(
    queue: string,
    named: string,
    from: FilaConnection,
  ): Promise<FilaConnection | undefined> {
    const address = this.#addressFor(named);
    // One address can stand for several nodes, as that of a load balancer does.
    if (!address || (this.#allowed && address === from.address)) return undefined;
    try {
      const connection = await this.#pool.connect(address);
      this.setLeader(queue, connection);
      return connection;
    } catch {
      this.#ignoreHintsUntil = performance.now() + HINT_PAUSE_MS;
      return undefined;
    }
  }

  /** Runs `attempt` until it succeeds, through overload, redirects, elections and reconnects. */
  async run<T>(attempt: (connection: FilaConnection) => Promise<T>, policy: Policy): Promise<T> {
    const { link } = this;
    let { via } = policy;
    let overloads = 0;
    let failovers = 0;
    let deadline: number | undefined;
    for (;;) {
      if (policy.turn && overloads + failovers > 0) await policy.turn();
      const leftMs = deadline && Math.max(0, deadline - performance.now());
      const connection = via && !via.error ? via : (link.current ?? (await link.ready(leftMs)));
      policy.signal?.throwIfAborted();
      try {
        return await attempt(connection);
      } catch (error) {
        if (hasCode(error, "ChannelFull") && overloads < OVERLOAD_RETRIES_MAX) {
          // A retry would hold back the sends of the queue's other tenants.
          if (error.metadata.scope === "tenant") throw error;
          const askedMs = Math.min(Number(error.metadata.retry_after_ms) || 0, RETRY_AFTER_MS_MAX);
          await sleep(Math.max(askedMs, backoff(overloads++, 50, 2000)), link.signal);
          continue;
        }
        deadline ??= performance.now() + link.waitMs;
        if (!isFailover(error) || performance.now() > deadline) throw error;
        if (error.outcomeUnknown && !policy.repeat(error)) throw error;
        if (failovers++ > 0) await sleep(backoff(failovers - 2, 25, 500), link.signal);
        via = await this.#redirectInTime(connection, error);
      }
    }
  }

  /** Leaves a slow dial running, because the node may be frozen, and another may lead by now. */
  async #redirectInTime(from: FilaConnection, error: TandaError) {
    let chosen: FilaConnection | undefined;
    const choosing = this.#redirect(from, error).then((connection) => {
      chosen = connection;
    });
    await settledWithin(Math.min(REDIRECT_WAIT_MS, this.link.waitMs), choosing);
    return chosen;
  }

  /** Chooses the node for the next attempt. Without one, the attempt uses the link. */
  async #redirect(from: FilaConnection, error: TandaError): Promise<FilaConnection | undefined> {
    if (hasCode(error, "NotLeader") && error.metadata.leader_addr) {
      const address = this.#addressFor(error.metadata.leader_addr);
      return address ? this.#pool.connect(address).catch(() => undefined) : undefined;
    }
    if (from.error) return undefined;
    if (isInterruption(error)) return from;
    this.#forget(from);
    if (from === this.link.current) {
      // Many refused requests share one round.
      this.#failover ??= this.#failOver();
      await this.#failover;
    }
    return undefined;
  }

  async #failOver(): Promise<void> {
    await this.#pool.connectAny([...this.#addresses]).then((other) => this.link.use(other), noop);
    this.#failover = undefined;
  }

  /** Returns nothing for an address that must not receive the client's credentials. */
  #addressFor(named: string): string | undefined {
    return this.#allowed ? this.#allowed.get(named.toLowerCase()) : named;
  }

  #forget(connection: FilaConnection): void {
    for (const [queue, leader] of this.#leaders) {
      if (leader === connection) this.#leaders.delete(queue);
    }
  }
}

/** Whether another node, or a later attempt, can serve the request. */
export function isFailover(error: unknown): error is TandaError {
  return (
    error instanceof ConnectionError ||
    hasCode(error, "NotLeader", "NodeNotReady", "AuthStateStale")
  );
}
