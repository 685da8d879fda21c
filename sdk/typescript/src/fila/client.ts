import { hostname } from "node:os";
import process from "node:process";
import { toBytes } from "../core/bytes.js";
import { integer } from "../core/errors.js";
import type { ClientOptions, CloseOptions, TlsOptions } from "../core/options.js";
import { dialSocket, lookup } from "../core/socket.js";
import {
  CLIENT_OPTIONS,
  checkClientOptions,
  checkOptions,
  type Known,
} from "../core/unknown-options.js";
import { Admin } from "./admin.js";
import { Batcher } from "./batcher.js";
import { Cluster } from "./cluster.js";
import { FilaConnection } from "./connection.js";
import { Consumer } from "./consumer.js";
import type { HeaderNames } from "./message.js";
import type { Message, Sent } from "./model.js";
import type { Network } from "./pool.js";
import { Producer } from "./producer.js";
import { enqueue } from "./protocol.js";
import type { Tracer } from "./tracer.js";
import { dialUpgrade, type Upgrade } from "./upgrade.js";

/** The options of `connect`. */
export interface FilaOptions extends ClientOptions, HeaderNames {
  /** The secret of an API key. */
  apiKey?: string;
  /** Turns TLS on. `true` trusts the runtime's certificate authorities. */
  tls?: TlsOptions | boolean;
  /**
   * The client leaves a node that is silent for this long. With 0, only `tcpKeepaliveMs` applies.
   * Default: 5,000.
   */
  keepaliveMs?: number;
  /**
   * The client's name in lists of connections and in histories, of at most 255 bytes. An empty
   * name is none. Default: `HOST:PID`.
   */
  name?: string;
  /** Creates spans: pass `openTelemetry()` from `tanda-client/opentelemetry`. */
  tracer?: Tracer;
}

const FILA_OPTIONS: Known<FilaOptions> = {
  ...CLIENT_OPTIONS,
  apiKey: true,
  tls: true,
  keepaliveMs: true,
  name: true,
  tracer: true,
  priorityHeader: true,
  ttlHeader: true,
};

/**
 * Connects to a broker's Fila listener. For a cluster, pass the `host:port` of each node, as an
 * array or separated by commas. Rejects if no address accepts the connection.
 */
export function connect(
  addresses: string | readonly string[] = "127.0.0.1:5555",
  options: FilaOptions = {},
): Promise<FilaClient> {
  return open(addresses, options);
}

/** @internal With `upgrade`, the addresses are those of HTTP listeners. */
export async function open(
  addresses: string | readonly string[],
  options: FilaOptions,
  upgrade?: Upgrade,
): Promise<FilaClient> {
  const seeds = (typeof addresses === "string" ? addresses.split(",") : addresses).map((seed) =>
    seed.trim(),
  );
  if (seeds.length === 0) throw new TypeError("the list of addresses is empty; pass host:port");
  const tls = options.tls === true ? {} : options.tls || undefined;
  const keepaliveMs = integer("keepaliveMs", options.keepaliveMs ?? 5000, 0);
  const { apiKey, name = defaultName() } = options;
  if (apiKey !== undefined && options.token) {
    throw new TypeError("the credentials are ambiguous; pass apiKey or token");
  }
  if (typeof name !== "string")
    throw new TypeError(`name has the type ${typeof name}; pass a string`);
  integer("the size of name in bytes", toBytes(name).length, 0, 255);
  const parse = (address: string) => {
    const [, host, port = tls ? 5556 : 5555] =
      /^([\w.-]+|\[[\w:.%]+\])(?::(\d+))?$/.exec(address) ?? [];
    // The error omits the address, because a URL in its place could contain a password.
    if (!host) throw new TypeError("a Fila address is invalid; use host:port, without a scheme");
    return { host, port: integer("the port", Number(port), 1, 65_535) };
  };
  for (const seed of seeds) parse(seed);
  const isUpgraded = upgrade !== undefined;
  const network: Network = {
    onlySeeds: isUpgraded,
    lookup: (address) => lookup(parse(address).host),
    async open(attempt, signal, token) {
      const { tcpKeepaliveMs } = cluster.link;
      const socket = { ...parse(attempt.address), secure: tls, tcpKeepaliveMs };
      const dial = upgrade
        ? dialUpgrade(attempt, socket, upgrade, token)
        : dialSocket(attempt, socket);
      const connection = new FilaConnection(attempt, cluster.link);
      await connection.open(dial, { apiKey, token, name, keepaliveMs, isUpgraded }, signal);
      return connection;
    },
  };
  checkClientOptions("connect", options, FILA_OPTIONS);
  const cluster = new Cluster(seeds, network, options);
  await cluster.link.start();
  return new FilaClient(cluster, options);
}

/** A Fila client, with one handle for each permission. `connect` creates it. */
export class FilaClient {
  readonly producer: Producer;
  readonly consumer: Consumer;
  readonly admin: Admin;

  readonly #cluster: Cluster;
  readonly #enqueues: Batcher<Message, Sent>;

  /** @internal */
  constructor(cluster: Cluster, options: FilaOptions) {
    const { resend = false, tracer } = options;
    this.#cluster = cluster;
    this.#enqueues = new Batcher(
      cluster,
      enqueue,
      (message) => resend && !!message.idempotencyKey,
      { keepsOrder: true },
    );
    this.producer = new Producer(this.#enqueues, options);
    this.consumer = new Consumer(cluster, tracer);
    this.admin = new Admin(cluster);
  }

  /** @internal */
  get link(): Cluster["link"] {
    return this.#cluster.link;
  }

  /**
   * Cancels subscriptions, stops the workers as `Worker.stop` does, waits for confirms and
   * settlements, and disconnects. Only the workers wait for a reconnect. If a cancelled handler has
   * not returned after 5 s, its message stays leased until the lease expires.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions("close", options, { timeoutMs: true });
    const { timeoutMs = 5000 } = options;
    const { link } = this.#cluster;
    const deadline = performance.now() + timeoutMs;
    const cancelled = this.consumer.cancelSubscriptions();
    // A handler that is still running may need to send.
    if (this.consumer.working) await this.consumer.stopWorkers(timeoutMs);
    const settled = cancelled.then(() => this.consumer.drain());
    const leftMs = Math.max(0, deadline - performance.now());
    await link.whileConnected(leftMs, Promise.all([settled, this.#enqueues.drain()]));
    link.close();
  }
}

/** Even 80 characters of three bytes leave room for the process ID. */
function defaultName(): string {
  return `${hostname().slice(0, 80)}:${process.pid}`;
}
