/**
 * The FireMQ client on the platform's own WebSocket. It imports nothing from Node.
 * @module
 */

import { FireClient, type FireOptions } from "./client.js";
import { parseUrl } from "./url.js";
import { dialWebSocket, SUBPROTOCOL } from "./websocket.js";

export * from "./exports.js";

/** Connects to a `ws` or `wss` URL. Rejects if the first attempt fails. */
export async function connect(
  url = "ws://127.0.0.1",
  options: FireOptions = {},
): Promise<FireClient> {
  const endpoint = parseUrl(url);
  if (!endpoint.scheme.startsWith("ws")) {
    throw new TypeError(`a browser cannot open a ${endpoint.scheme} URL; use ws or wss`);
  }
  if (options.tls) throw new TypeError("a browser uses its own certificates; omit tls");
  const dial = dialWebSocket(() => new WebSocket(endpoint.href, SUBPROTOCOL));
  return FireClient.connect(endpoint, dial, options);
}
