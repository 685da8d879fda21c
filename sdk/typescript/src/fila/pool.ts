import { abortable, onAbort } from "../core/async.js";
import { type Attempt, Dialer, isSameTarget, type Opener, type Target } from "../core/dialer.js";
import { BrokerError, ConnectionError } from "../core/errors.js";
import type { Link } from "../core/link.js";
import type { FilaConnection } from "./connection.js";

export const NODES_MAX = 64;
const SILENT_REPEATS_MAX = 3;

/** Resolves addresses, and runs the handshake. */
export interface Network {
  /** Whether the client must ignore an address that the broker names, unless it is a seed. */
  onlySeeds?: boolean;
  lookup(address: string): Promise<string[]>;
  open(attempt: Attempt, signal: AbortSignal, token?: string): Promise<FilaConnection>;
}

/** Holds at most one connection to each IP address of each address. */
export class Pool {
  readonly #network: Network;
  readonly #link: Link<FilaConnection>;
  readonly #onAdded: (connection: FilaConnection) => void;
  /** The connection that won most recently is last. */
  readonly #connections = new Set<FilaConnection>();
  readonly #dials = new Map<string, Promise<FilaConnection>>();

  constructor(
    network: Network,
    link: Link<FilaConnection>,
    onAdded: (connection: FilaConnection) => void,
  ) {
    this.#network = network;
    this.#link = link;
    this.#onAdded = onAdded;
  }

  async connect(address: string): Promise<FilaConnection> {
    const known =
      this.#live().findLast((each) => each.address === address) ?? this.#dials.get(address);
    if (known) return known;
    if (this.#connections.size + this.#dials.size >= NODES_MAX) {
      throw new ConnectionError(`${address} would exceed the limit of ${NODES_MAX} nodes`);
    }
    const dial = this.#link.logIn((token) => this.#dial([address], { token, probe: false }));
    this.#dials.set(address, dial);
    return dial.finally(() => this.#dials.delete(address));
  }

  /** Prefers a node that is ready, starting after the link's latest connection. */
  connectAny(addresses: string[]): Promise<FilaConnection> {
    return this.#link.logIn((token) => this.#dial(addresses, { token, probe: true }));
  }

  async #dial(
    addresses: string[],
    { token, probe }: { token?: string; probe: boolean },
  ): Promise<FilaConnection> {
    let probed = false;
    const opener: Opener<FilaConnection> = {
      silentRepeatsMax: SILENT_REPEATS_MAX,
      lookup: (address) => this.#network.lookup(address),
      discard: (connection) => this.#discard(connection),
      open: async (attempt, signal) => {
        const connection = this.#at(attempt) ?? (await this.#network.open(attempt, signal, token));
        try {
          probed = probe;
          if (probe) await abortable(connection.checkReady(), signal);
          return connection;
        } catch (error) {
          this.#discard(connection);
          throw error;
        }
      },
    };
    const { connectTimeoutMs, latest, signal } = this.#link;
    const dialer = new Dialer(opener, connectTimeoutMs, latest, this.#live());
    try {
      return this.#adopt(await dialer.dial(addresses, signal));
    } catch (error) {
      if (!(probed && error instanceof BrokerError && error.retryable)) throw error;
      // A node that is not ready still reports the status of its cluster.
      return this.#dial(addresses, { token, probe: false });
    }
  }

  #adopt(winner: FilaConnection): FilaConnection {
    // A concurrent round may have connected to the same target.
    const connection = this.#at(winner) ?? winner;
    const isNew = !this.#connections.delete(connection);
    this.#connections.add(connection);
    this.#discard(winner);
    if (isNew) {
      const unregister = onAbort(this.#link.signal, () => connection.disconnect());
      void connection.destroyed.then(() => {
        unregister();
        this.#connections.delete(connection);
      });
      this.#onAdded(connection);
    }
    return connection;
  }

  #discard(connection: FilaConnection): void {
    if (!this.#connections.has(connection)) connection.disconnect();
  }

  #at(target: Target): FilaConnection | undefined {
    return this.#live().find((each) => isSameTarget(each, target));
  }

  #live(): FilaConnection[] {
    return [...this.#connections].filter((each) => !each.error);
  }
}
