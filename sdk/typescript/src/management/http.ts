import { Buffer } from "node:buffer";
import http from "node:http";
import https from "node:https";
import { abortable, onAbort } from "../core/async.js";
import { ConnectionError, integer, ProtocolError, withUnknownOutcome } from "../core/errors.js";
import { connectionFailed, nodeTlsOptions } from "../core/socket.js";
import { type Token, TokenCache } from "../core/token.js";
import { GATEWAY_FAILURES, refusal } from "./errors.js";
import type { ManagementOptions } from "./model.js";

const RESPONSE_BYTES_MAX = 16 * 1024 * 1024;
/** Tries each address of a name, even if the process has turned that default off. */
const EVERY_ADDRESS = { autoSelectFamily: true };
const NO_PROXY: object = { keepAlive: false, maxCachedSessions: 0, proxyEnv: {} };

/** Exchanges JSON with one HTTP listener. It does not use `fetch`, which takes no TLS options. */
export class Http {
  readonly #url: URL;
  readonly #options: https.RequestOptions;
  readonly #timeoutMs: number;
  readonly #tokens: TokenCache | undefined;

  constructor(url: string, options: ManagementOptions) {
    // The error omits the URL, which could contain a password.
    if (!/^https?:\/\/[^@?#]+$/i.test(url) || !URL.canParse(url)) {
      throw new TypeError("the URL is invalid; use http(s)://host:port, without a user or a query");
    }
    this.#url = new URL(url);
    if (options.tls && this.#url.protocol !== "https:") {
      throw new TypeError("tls has no effect on an http URL; use https");
    }
    this.#timeoutMs = integer("timeoutMs", options.timeoutMs ?? 30_000, 1);
    this.#tokens = options.token === undefined ? undefined : new TokenCache(options.token);
    this.#options = {
      ...EVERY_ADDRESS,
      ...nodeTlsOptions(options.tls ?? {}),
      // A connection per request needs no `close`. The empty `proxyEnv` is for Deno, where every
      // other agent uses the environment's proxy under NODE_USE_ENV_PROXY.
      agent: new (this.#url.protocol === "https:" ? https : http).Agent(NO_PROXY),
      headers: { "content-type": "application/json", ...authorization(options) },
    };
  }

  async request<T>(method: string, path: string, signal?: AbortSignal, body?: object): Promise<T> {
    signal?.throwIfAborted();
    const payload = body && stringify(body);
    const token = this.#tokens && (await abortable(this.#tokens.current(), signal));
    const { status, text } = await this.#exchange(method, path, signal, payload, token);
    if (token && status === 401) this.#tokens?.invalidate(token);
    const json = status === 204 ? {} : parse(text);
    if (status < 300 && json) return json;
    const error = refusal(this.#url.host, status, json);
    throw method !== "GET" && GATEWAY_FAILURES.includes(status) ? withUnknownOutcome(error) : error;
  }

  #exchange(method: string, route: string, signal?: AbortSignal, body?: string, token?: Token) {
    const { host, pathname, protocol } = this.#url;
    const secure = protocol === "https:";
    const path = pathname.replace(/\/$/, "") + route;
    const request = (secure ? https : http).request(this.#url, { ...this.#options, method, path });
    if (token) request.setHeader("authorization", `Bearer ${token.reveal()}`);
    const { promise, resolve, reject } = Promise.withResolvers<{ status: number; text: string }>();
    const details = { outcomeUnknown: false };
    const fail = (cause: Error) => reject(connectionFailed(host, cause, details.outcomeUnknown));
    request.on("error", fail).on("socket", (socket) => {
      socket.once(secure ? "secureConnect" : "connect", () => {
        details.outcomeUnknown = method !== "GET";
      });
    });
    request.on("response", (response) => {
      const chunks: Buffer[] = [];
      let size = 0;
      response.on("error", fail).on("data", (chunk: Buffer) => {
        size += chunk.length;
        if (size <= RESPONSE_BYTES_MAX) chunks.push(chunk);
        else reject(new ProtocolError(`${host} sent over 16 MiB; check the URL`, details));
      });
      response.on("end", () => {
        resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() });
      });
    });
    const timer = setTimeout(() => {
      reject(new ConnectionError(`${host} did not answer within ${this.#timeoutMs} ms`, details));
    }, this.#timeoutMs);
    const unregister = onAbort(signal, () => reject(signal?.reason));
    request.end(body);
    return promise.finally(() => {
      clearTimeout(timer);
      unregister();
      request.destroy();
    });
  }
}

/** Encodes a name for a path. Proxies resolve dots, so that those would name another object. */
export function segment(what: string, name: string): string {
  if (typeof name === "string" && !/^\.{0,2}$|\p{Cs}/u.test(name)) return encodeURIComponent(name);
  throw new TypeError(`${what} is ${JSON.stringify(name)}, which a URL cannot contain`);
}

/** `vhost` is a result of `segment`. */
export function queuePath(queue: string, vhost: string | undefined): string {
  const scope = vhost === undefined ? "" : `/vhosts/${vhost}`;
  return `/api/tanda${scope}/queues/${segment("the queue", queue)}`;
}

/** `JSON.stringify` turns NaN into `null`, which would remove a limit or pause for ever. */
export function stringify(body: object): string {
  return JSON.stringify(body, (name, value) => {
    if (typeof value !== "number" || Number.isFinite(value)) return value;
    throw new RangeError(`${name} is ${value}; use a finite number`);
  });
}

export function parse(text: string) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function authorization({ apiKey, token, username, password }: ManagementOptions) {
  if (token && (apiKey ?? username ?? password) !== undefined) {
    throw new TypeError("the credentials are ambiguous; pass token without apiKey or a user");
  }
  if (username === undefined && password === undefined) {
    return apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
  }
  if (apiKey !== undefined || username === undefined || password === undefined) {
    throw new TypeError("the credentials are ambiguous; pass apiKey, or username and password");
  }
  return { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}` };
}
