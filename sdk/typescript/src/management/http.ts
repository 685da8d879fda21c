import { Buffer } from "node:buffer";
import { abortable } from "../core/async.js";
import { integer, withUnknownOutcome } from "../core/errors.js";
import { TokenCache } from "../core/token.js";
import { GATEWAY_FAILURES, refusal } from "./errors.js";
import type { ManagementOptions } from "./model.js";
import { Pool, type PoolRequest } from "./pool.js";

export type Parser = (text: string) => unknown;

/** Exchanges JSON with one HTTP listener. */
export class Http {
  readonly #url: URL;
  readonly #headers: PoolRequest["headers"];
  readonly #pool: Pool;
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
    const timeoutMs = integer("timeoutMs", options.timeoutMs ?? 30_000, 1);
    this.#pool = new Pool(this.#url, options.tls ?? {}, timeoutMs);
    this.#tokens = options.token === undefined ? undefined : new TokenCache(options.token);
    this.#headers = { "content-type": "application/json", ...authorization(options) };
  }

  async request<T>(
    method: string,
    route: string,
    signal?: AbortSignal,
    content?: object,
    onWaiting?: PoolRequest["onWaiting"],
    parser?: Parser,
  ): Promise<T> {
    signal?.throwIfAborted();
    const path = this.#url.pathname.replace(/\/$/, "") + route;
    const body = content && stringify(content);
    const token = this.#tokens && (await abortable(this.#tokens.current(), signal));
    const headers = {
      ...this.#headers,
      ...(token && { authorization: `Bearer ${token.reveal()}` }),
    };
    const request = { method, path, headers, body, signal, onWaiting };
    const { status, text } = await this.#pool.exchange(request);
    if (token && status === 401) this.#tokens?.invalidate(token);
    const json = status === 204 ? {} : parse(text, parser);
    if (status < 300 && json) return json;
    const error = refusal(this.#url.host, status, json);
    throw method !== "GET" && GATEWAY_FAILURES.includes(status) ? withUnknownOutcome(error) : error;
  }

  close(): void {
    this.#pool.close();
  }
}

/** Encodes a name for a path. Proxies resolve dots, so that those would name another object. */
export function segment(what: string, name: string): string {
  if (typeof name === "string" && !/^\.{0,2}$|\p{Cs}/u.test(name)) return encodeURIComponent(name);
  throw new TypeError(`${what} is ${JSON.stringify(name)}, which a URL cannot contain`);
}

/** `vhost` is a result of `segment`. */
export function rootPath(vhost: string | undefined): string {
  return vhost === undefined ? "/api/tanda" : `/api/tanda/vhosts/${vhost}`;
}

export function queuePath(queue: string, vhost: string | undefined): string {
  return `${rootPath(vhost)}/queues/${segment("the queue", queue)}`;
}

/** `JSON.stringify` turns NaN into `null`, which would remove a limit or pause for ever. */
export function stringify(body: object): string {
  return JSON.stringify(body, (name, value) => {
    if (typeof value !== "number" || Number.isFinite(value)) return value;
    throw new RangeError(`${name} is ${value}; use a finite number`);
  });
}

export function parse(text: string, parser: Parser = JSON.parse) {
  try {
    return parser(text) as ReturnType<typeof JSON.parse>;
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
