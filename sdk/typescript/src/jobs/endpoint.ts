import process from "node:process";
import type { Dial } from "../core/connection.js";
import type { Attempt } from "../core/dialer.js";
import type { Status } from "../core/options.js";
import { TokenCache } from "../core/token.js";
import { type FilaClient, type FilaOptions, open } from "../fila/client.js";
import { dialUpgrade } from "../fila/upgrade.js";
import { authorization, Http, queuePath, rootPath, segment } from "../management/http.js";
import type { ManagementOptions } from "../management/model.js";
import { Hosts } from "./hosts.js";
import { parseExact } from "./integers.js";
import type { JobsOptions } from "./model.js";

const URL_FORM = /^(https?):\/\/(?:([^:/]*):([^/]*)@)?([^@/?#\s]+)(\/[^@?#\s]*)?$/i;

/** The hosts and the login of a broker, for HTTP requests, Fila connections and watches. */
export class Endpoint {
  /** The `host:port` of each HTTP listener. */
  readonly addresses: string[];

  readonly #options: JobsOptions;
  readonly #login: ManagementOptions;
  readonly #secure: boolean;
  readonly #prefix: string;
  readonly #vhost: string | undefined;
  readonly #hosts: Hosts;
  readonly #watchTokens: TokenCache | undefined;

  constructor(options: JobsOptions) {
    const url = options.url ?? (process.env.TANDA_URL || "http://127.0.0.1:15672");
    const [, scheme, user, password, hosts, path = ""] = URL_FORM.exec(url) ?? [];
    if (!scheme || !hosts) throw invalidUrl();
    if (options.addresses && options.vhost !== undefined) {
      throw new TypeError(
        `a Fila listener cannot select the virtual host "${options.vhost}"; ` +
          "remove addresses, or replace vhost with an API key that is bound to it",
      );
    }
    this.#options = options;
    this.#login = loginOf(options, user, password);
    this.#watchTokens = options.token && new TokenCache(options.token);
    this.#secure = scheme.toLowerCase() === "https";
    this.#prefix = path.replace(/\/$/, "");
    this.#vhost = options.vhost === undefined ? undefined : segment("vhost", options.vhost);
    const port = this.#secure ? 443 : 80;
    this.addresses = hosts.split(",").map((it) => (/:\d+$/.test(it) ? it : `${it}:${port}`));
    const tls = this.#secure || !options.addresses ? options.tls : undefined;
    this.#hosts = new Hosts(
      this.addresses.map((it) => new Http(`${scheme}://${it}${path}`, { ...this.#login, tls })),
    );
  }

  queuePath(queue: string): string {
    return queuePath(queue, this.#vhost);
  }

  get reportsPath(): string {
    return `${rootPath(this.#vhost)}/reports`;
  }

  scheduleListPath(application: string): string {
    const name = segment("the application's name", application);
    return `${rootPath(this.#vhost)}/applications/${name}/schedules`;
  }

  request<T>(...request: Parameters<Hosts["request"]>): Promise<T> {
    return this.#hosts.request(...request);
  }

  /** Reads a response whose integers must keep their digits. */
  getExact<T>(path: string, signal?: AbortSignal): Promise<T> {
    return this.#hosts.get(path, signal, parseExact);
  }

  async dialWatches(attempt: Attempt): Promise<Dial> {
    const token = (await this.#watchTokens?.current())?.reveal();
    const secure = this.#secure ? (this.#options.tls ?? {}) : undefined;
    const socket = { ...splitAddress(attempt.address), secure, tcpKeepaliveMs: 0 };
    const route = { protocol: "tanda-reports", path: this.#prefix + this.reportsPath };
    return dialUpgrade(attempt, socket, { ...route, ...authorization(this.#login) }, token);
  }

  /** Stops keeping HTTP connections open. Running requests continue. */
  close(): void {
    this.#hosts.close();
  }

  /** Lets HTTP requests start with the host of a new Fila connection. */
  onStatus(status: Status): void {
    const index = status.state === "connected" ? this.addresses.indexOf(status.address) : -1;
    if (index >= 0) this.#hosts.prefer(index);
  }

  connect(overrides: FilaOptions): Promise<FilaClient> {
    const { addresses, name, log, waitMs, tls = this.#secure } = this.#options;
    const { apiKey, token } = this.#login;
    const options = { apiKey, token, tls, name, log, waitMs, resend: true, ...overrides };
    if (addresses) return open(addresses, options);
    const query = this.#vhost === undefined ? "" : `?vhost=${this.#vhost}`;
    const path = `${this.#prefix}/api/tanda/upgrade${query}`;
    return open(this.addresses, options, { path, ...authorization(this.#login) });
  }
}

export function splitAddress(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(":");
  return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) };
}

/** An option overrides the login of the URL, which overrides `TANDA_API_KEY`. */
function loginOf({ apiKey, token }: JobsOptions, user = "", password?: string): ManagementOptions {
  if (token) return { apiKey, token };
  if (apiKey === undefined && user) {
    return { username: decoded(user), password: decoded(password ?? "") };
  }
  const key = apiKey ?? (password ? decoded(password) : process.env.TANDA_API_KEY || undefined);
  // A line break would end the header of the upgrade.
  if (key === undefined || /^[!-~]+$/.test(key)) return { apiKey: key };
  throw new TypeError("the API key is empty or has a space or line break; pass only its secret");
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalidUrl();
  }
}

/** The error omits the URL, which could contain a password. */
function invalidUrl(): TypeError {
  const form = "http[s]://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX]";
  return new TypeError(`the URL is invalid; use ${form}, and percent-encode the login`);
}
