/**
 * The FireMQ client on the platform's own WebSocket. It imports nothing from Node.
 * @module
 */

import { FireClient, type FireOptions } from "./client.js";
import type { Platform } from "./connector.js";
import { parseHosts } from "./url.js";
import { dialWebSocket, SUBPROTOCOL } from "./websocket.js";

export * from "./exports.js";

const BROWSER: Platform = {
  // A browser chooses among the IP addresses of a name itself.
  lookup: async (host) => [host],
  dial: ({ href }, attempt) => dialWebSocket(attempt, () => new WebSocket(href, SUBPROTOCOL)),
};

/** Connects to a `ws` or `wss` URL, which may list several hosts. Rejects if all of them fail. */
export async function connect(
  url = "ws://127.0.0.1",
  options: FireOptions = {},
): Promise<FireClient> {
  const endpoints = parseHosts(url);
  const [endpoint] = endpoints;
  if (!endpoint.scheme.startsWith("ws")) {
    throw new TypeError(`a browser cannot open a ${endpoint.scheme} URL; use ws or wss`);
  }
  if (options.tls) throw new TypeError("a browser uses its own certificates; omit tls");
  return FireClient.connect(endpoints, BROWSER, options);
}
