/**
 * The FireMQ client: exchanges, queues and confirms over TCP, TLS and WebSocket.
 * @module
 */

import NodeWebSocket from "ws";
import { type Dial, INBOUND_BYTES_MAX } from "../core/connection.js";
import type { TlsOptions } from "../core/options.js";
import { dialSocket, EVERY_ADDRESS, nodeTlsOptions } from "../core/socket.js";
import { FireClient, type FireOptions } from "./client.js";
import { type Endpoint, parseUrl } from "./url.js";
import { dialWebSocket, SUBPROTOCOL } from "./websocket.js";

export * from "./exports.js";

/**
 * Connects to `fire://user:password@host:port/vhost`, or to a `fires`, `ws` or `wss` URL.
 * Browsers support only the last two. Rejects if the first attempt fails.
 */
export async function connect(
  url = "fire://127.0.0.1",
  options: FireOptions = {},
): Promise<FireClient> {
  const endpoint = parseUrl(url);
  if (options.tls && (endpoint.scheme === "fire" || endpoint.scheme === "ws")) {
    throw new TypeError(
      `the scheme ${endpoint.scheme} has no TLS; use ${endpoint.scheme}s, or omit tls`,
    );
  }
  return FireClient.connect(endpoint, dial(endpoint, options.tls), options);
}

function dial({ scheme, host, port, href }: Endpoint, tls: TlsOptions = {}): Dial {
  if (scheme === "fire") return dialSocket(host, port, undefined, "FMQ1");
  if (scheme === "fires") return dialSocket(host, port, tls, "FMQ1");
  const options = {
    ...nodeTlsOptions(tls),
    ...EVERY_ADDRESS,
    maxPayload: INBOUND_BYTES_MAX,
    perMessageDeflate: false,
  };
  return dialWebSocket(() => new NodeWebSocket(href, SUBPROTOCOL, options) as unknown as WebSocket);
}
