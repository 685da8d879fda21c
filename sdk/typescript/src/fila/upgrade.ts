// Reaches another protocol through an HTTP listener. See "Upgrades" in docs/reference/http-api.md.

import { Buffer } from "node:buffer";
import { noop } from "../core/async.js";
import type { Dial, Receiver } from "../core/connection.js";
import type { Attempt } from "../core/dialer.js";
import { ConnectionError, type TandaError } from "../core/errors.js";
import { dialSocket, type SocketOptions } from "../core/socket.js";
import { isRefusal, refusal } from "../management/errors.js";
import { parse } from "../management/http.js";

const RESPONSE_BYTES_MAX = 64 * 1024;
const UNAVAILABLE = ["upgrades_disabled", "protocol_disabled", "tls_required", "not_found"];
const ADVICE = "pass the Fila listener's address in the option addresses";
const PROXY_ADVICE = `a proxy may pass only WebSocket upgrades, so ${ADVICE}`;

export interface Upgrade {
  /** Default: `fila`. */
  protocol?: string;
  /** The path of the route, with its query. */
  path: string;
  authorization?: string;
}

/** The peer accepted the connection and closed it without an answer, as a full listener may. */
export class UpgradeDroppedError extends ConnectionError {}

/** Writes the request itself, so that the socket has the same options as any other of Fila. */
export function dialUpgrade(
  attempt: Attempt,
  socket: SocketOptions,
  upgrade: Upgrade,
  token: string | undefined,
): Dial {
  const authorization = token ? `Bearer ${token}` : upgrade.authorization;
  const request = [
    `GET ${upgrade.path} HTTP/1.1`,
    `Host: ${hostHeader(attempt.address, socket.secure !== undefined)}`,
    "Connection: upgrade",
    `Upgrade: ${upgrade.protocol ?? "fila"}`,
    ...(authorization ? [`Authorization: ${authorization}`] : []),
  ];
  const dial = dialSocket(attempt, socket, `${request.join("\r\n")}\r\n\r\n`);
  return (receiver, onOpen) => dial(afterResponse(attempt, receiver, onOpen), noop);
}

/** Omits a default port, as other requests do, because a proxy may route by the exact text. */
export function hostHeader(address: string, secure: boolean): string {
  return address.replace(secure ? /:443$/ : /:80$/, "");
}

/** Returns a receiver that reads the HTTP response, and passes the later bytes on. */
function afterResponse(attempt: Attempt, receiver: Receiver, onOpen: () => void): Receiver {
  const { address } = receiver;
  let response: Buffer | undefined = Buffer.alloc(0);
  return {
    address,
    destroy(error) {
      const isDropped = attempt.accepted && response?.length === 0 && error?.retryable;
      receiver.destroy(
        isDropped ? new UpgradeDroppedError(error.message, { cause: error.cause }) : error,
      );
    },
    receiveFrame: noop,
    receiveBytes(chunk) {
      if (!response) return receiver.receiveBytes(chunk);
      response = Buffer.concat([response, chunk]);
      const end = response.indexOf("\r\n\r\n");
      const mayWait = response.length < RESPONSE_BYTES_MAX;
      if (end < 0 && mayWait) return;
      const head = response.toString("latin1", 0, end);
      const status = Number(/^HTTP\/1\.\d (\d{3})/.exec(head)?.[1] ?? 0);
      const rest = response.subarray(end + 4);
      if (status === 101) {
        response = undefined;
        onOpen();
        return receiver.receiveBytes(rest);
      }
      // The braces also delimit a body that a proxy sends as one chunk.
      const body = parse(/\{.*\}/s.exec(rest.toString())?.[0] ?? "");
      if (!body && mayWait && /^content-type:.*json/im.test(head)) return;
      receiver.destroy(upgradeError(address, status, body));
    },
  };
}

function upgradeError(address: string, status: number, body: object | undefined): TandaError {
  const isOfProxy = !(body instanceof Object && "error" in body);
  const isBlocked = status === 426 || (isOfProxy && [400, 403].includes(status));
  const error = refusal(address, status, body, isBlocked ? PROXY_ADVICE : undefined);
  // A proxy can answer with any status while the broker restarts, so the client keeps reconnecting.
  const isOutage = status >= 500 || (isOfProxy && ![401, 403, 426].includes(status));
  if (isOutage && ![429, 503].includes(status)) {
    return new ConnectionError(error.message, { cause: error });
  }
  return isRefusal(error, ...UNAVAILABLE) ? refusal(address, status, body, ADVICE) : error;
}
