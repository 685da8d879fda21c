import { Buffer } from "node:buffer";
import http from "node:http";
import https from "node:https";
import { onAbort } from "../core/async.js";
import { ConnectionError, ProtocolError } from "../core/errors.js";
import type { TlsOptions } from "../core/options.js";
import { connectionFailed, nodeTlsOptions } from "../core/socket.js";

const CONNECTIONS_MAX = 8;
/**
 * Long before the broker closes an idle connection. A new connection also lets a load balancer
 * choose another node for the repeat of a slow read.
 */
const IDLE_MS_MAX = 2000;
const RESPONSE_BYTES_MAX = 16 * 1024 * 1024;

export interface PoolRequest {
  method: string;
  path: string;
  headers: http.OutgoingHttpHeaders;
  body?: string;
  signal?: AbortSignal;
  /** Learns when the request starts and stops waiting for a connection. */
  onWaiting?: (isWaiting: boolean) => void;
}

interface PoolResponse {
  status: number;
  text: string;
}

/**
 * Sends requests to one HTTP listener over a few reused connections. Further requests wait for
 * their turn. Node's agent checks that the peer has not closed a connection before it reuses it.
 * `fetch` would take no TLS options.
 */
export class Pool {
  readonly #url: URL;
  readonly #isSecure: boolean;
  readonly #timeoutMs: number;
  readonly #agent: http.Agent;

  /** `timeoutMs` limits each request, including its wait for a connection. */
  constructor(url: URL, tls: TlsOptions, timeoutMs: number) {
    this.#url = url;
    this.#isSecure = url.protocol === "https:";
    this.#timeoutMs = timeoutMs;
    this.#agent = new (this.#isSecure ? https : http).Agent({
      ...nodeTlsOptions(tls),
      keepAlive: true,
      maxSockets: CONNECTIONS_MAX,
      timeout: IDLE_MS_MAX,
      maxCachedSessions: 0,
      // Tries each address of a name, even if the process has turned that default off.
      autoSelectFamily: true,
      // Otherwise Deno uses the environment's proxy under NODE_USE_ENV_PROXY.
      proxyEnv: {},
    });
  }

  async exchange(request: PoolRequest): Promise<PoolResponse> {
    const endsAt = performance.now() + this.#timeoutMs;
    for (;;) {
      const response = await this.#attempt(request, Math.ceil(endsAt - performance.now()));
      if (response) return response;
    }
  }

  /** Closes the idle connections, and each other one once no request needs it. */
  close(): void {
    this.#agent.maxFreeSockets = 0;
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
  }

  /** Returns nothing for a read whose reused connection was closed before the answer. */
  #attempt({ body, signal, onWaiting, ...head }: PoolRequest, leftMs: number) {
    const { host } = this.#url;
    const options = { ...head, agent: this.#agent };
    const request = (this.#isSecure ? https : http).request(this.#url, options);
    const { promise, resolve, reject } = Promise.withResolvers<PoolResponse | undefined>();
    const details = { outcomeUnknown: false };
    let isReused = false;
    const fail = (error: unknown) => {
      reject(error);
      request.destroy();
    };
    const onError = (cause: Error) => fail(connectionFailed(host, cause, details.outcomeUnknown));
    const onOpen = () => {
      details.outcomeUnknown = head.method !== "GET";
    };
    onWaiting?.(true);
    request.on("socket", (socket) => {
      onWaiting?.(false);
      isReused = !socket.connecting && !socket.destroyed;
      if (isReused) onOpen();
      else socket.once(this.#isSecure ? "secureConnect" : "connect", onOpen);
    });
    request.on("error", (cause) => {
      if (isReused && head.method === "GET") resolve(undefined);
      else onError(cause);
    });
    request.on("response", (response) => {
      const { statusCode: status = 0 } = response;
      const chunks: Buffer[] = [];
      let size = 0;
      response.on("error", onError).on("data", (chunk: Buffer) => {
        size += chunk.length;
        if (size <= RESPONSE_BYTES_MAX) chunks.push(chunk);
        else fail(new ProtocolError(`${host} sent over 16 MiB; check the URL`, details));
      });
      response.on("end", () => {
        resolve({ status, text: Buffer.concat(chunks).toString() });
      });
    });
    const timer = setTimeout(() => {
      const problem = `${host} did not answer within ${this.#timeoutMs} ms`;
      const reason = request.socket ? "" : `; all ${CONNECTIONS_MAX} connections were in use`;
      fail(new ConnectionError(problem + reason, details));
    }, leftMs);
    const unregister = onAbort(signal, () => fail(signal?.reason));
    request.end(body);
    return promise.finally(() => {
      clearTimeout(timer);
      unregister();
    });
  }
}
