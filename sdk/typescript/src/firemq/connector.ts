import type { Dial } from "../core/connection.js";
import { type Attempt, Dialer, type Opener, type Target } from "../core/dialer.js";
import type { Link } from "../core/link.js";
import { FireConnection, type Settings } from "./connection.js";
import type { Endpoint } from "./url.js";

/** The sockets of Node or of a browser. */
export interface Platform {
  lookup(host: string): Promise<string[]>;
  dial(endpoint: Endpoint, attempt: Attempt, tcpKeepaliveMs: number): Dial;
}

/** Logs in at any host of a URL. */
export class Connector {
  readonly #endpoints: Map<string, Endpoint>;
  readonly #platform: Platform;
  #previous: Target | undefined;

  constructor(endpoints: Endpoint[], platform: Platform) {
    this.#endpoints = new Map(endpoints.map((each) => [`${each.host}:${each.port}`, each]));
    this.#platform = platform;
  }

  async connect(link: Link<FireConnection>, settings: Settings): Promise<FireConnection> {
    const connection = await link.logIn((token) => {
      const opener = this.#opener(settings, token);
      const dialer = new Dialer(opener, link.connectTimeoutMs, this.#previous);
      return dialer.dial([...this.#endpoints.keys()], link.signal);
    });
    this.#previous = connection;
    return connection;
  }

  #opener(settings: Settings, token?: string): Opener<FireConnection> {
    const platform = this.#platform;
    const endpointOf = (address: string) => this.#endpoints.get(address) as Endpoint;
    return {
      lookup: (address) => platform.lookup(endpointOf(address).host),
      discard: (connection) => connection.destroy(),
      async open(attempt, signal) {
        const dial = platform.dial(endpointOf(attempt.address), attempt, settings.tcpKeepaliveMs);
        const connection = new FireConnection(attempt, settings);
        await connection.open(dial, signal, token);
        return connection;
      },
    };
  }
}
