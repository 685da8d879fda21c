/**
 * The FireMQ client: exchanges, queues and confirms over TCP, TLS and WebSocket.
 * @module
 */

import NodeWebSocket from "ws";
import { INBOUND_BYTES_MAX } from "../core/connection.js";
import type { TlsOptions } from "../core/options.js";
import { dialSocket, lookup, openSocket } from "../core/socket.js";
import { FireClient, type FireOptions } from "./client.js";
import type { Platform } from "./connector.js";
import { parseHosts } from "./url.js";
import { dialWebSocket, SUBPROTOCOL } from "./websocket.js";

export * from "./exports.js";

/**
 * Connects to `fire://user:password@host:port/vhost`, or to a `fires`, `ws` or `wss` URL.
 * Browsers support only the last two. For a cluster, list each `host:port`, with commas between
 * them. Rejects if all of them fail.
 */
export async function connect(
  url = "fire://127.0.0.1",
  options: FireOptions = {},
): Promise<FireClient> {
  const endpoints = parseHosts(url);
  const [endpoint] = endpoints;
  if (options.tls && (endpoint.scheme === "fire" || endpoint.scheme === "ws")) {
    throw new TypeError(
      `the scheme ${endpoint.scheme} has no TLS; use ${endpoint.scheme}s, or omit tls`,
    );
  }
  return FireClient.connect(endpoints, { lookup, dial: dialWith(options.tls) }, options);
}

function dialWith(tls: TlsOptions = {}): Platform["dial"] {
  return ({ scheme, host, port, href }, attempt, tcpKeepaliveMs) => {
    const secure = scheme === "fires" || scheme === "wss" ? tls : undefined;
    const socket = { host, port, secure, tcpKeepaliveMs };
    if (scheme.startsWith("fire")) return dialSocket(attempt, socket, "FMQ1");
    const options = {
      createConnection: () => openSocket(attempt, socket),
      maxPayload: INBOUND_BYTES_MAX,
      perMessageDeflate: false,
    };
    const create = () => new NodeWebSocket(href, SUBPROTOCOL, options) as unknown as WebSocket;
    return dialWebSocket(attempt, create);
  };
}
