import { onAbort } from "../core/async.js";
import { HANDSHAKE_DELAY_MS } from "../core/dialer.js";
import { ConnectionError, TandaError } from "../core/errors.js";
import { isRefusal, isUnavailable } from "../management/errors.js";
import type { Http, Parser } from "../management/http.js";

/** The request had no effect, and another node may serve it. */
const NOT_READY = ["no_quorum", "no_leader", "catching_up", "starting"];
/** For this long after a host's answer, a request that cannot be overlapped goes straight to it. */
const TRUSTED_MS = 2000;
const REPEATS_MAX = 4;

type Client = Pick<Http, "request" | "close">;

/** Sends each HTTP request to a host that works. */
export class Hosts {
  readonly #clients: Client[];
  readonly #answeredAt: number[] = [];
  #preferred = 0;
  #trustedUntil = 0;

  constructor(clients: Client[]) {
    this.#clients = clients;
  }

  /** Records that a host has just answered. */
  prefer(index: number): void {
    this.#preferred = index;
    this.#answeredAt[index] = performance.now();
    this.#trustedUntil = performance.now() + TRUSTED_MS;
  }

  /** Tries the hosts in turn, as long as the request has had no effect. */
  async request<T>(method: string, path: string, signal?: AbortSignal, body?: object): Promise<T> {
    if (method === "GET") return this.get(path, signal);
    const { length } = this.#clients;
    if (length > 1 && performance.now() >= this.#trustedUntil) await this.#probe(signal);
    const first = this.#preferred;
    for (let tried = 0; ; tried++) {
      const index = (first + tried) % length;
      try {
        const response = await this.#at(index).request<T>(method, path, signal, body);
        this.prefer(index);
        return response;
      } catch (error) {
        if (isHostFailure(error)) this.#avoid(index);
        if (!hadNoEffect(error) || tried + 1 === length) throw error;
      }
    }
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  /** Finds a host that answers, because a silent one would leave the request's outcome unknown. */
  async #probe(signal: AbortSignal | undefined): Promise<void> {
    try {
      await this.get("/readyz", signal);
    } catch (error) {
      if (error instanceof ConnectionError) throw error;
    }
  }

  /**
   * Starts with the next host when one has failed or is slow. The first answer counts. While a host
   * stays silent, the request is repeated a few times: an election may have ended, or a load
   * balancer may choose another node.
   */
  get<T>(path: string, signal: AbortSignal | undefined, parser?: Parser): Promise<T> {
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    const { length } = this.#clients;
    const first = this.#preferred;
    const stop = new AbortController();
    let started = 0;
    let remaining = length;
    const failed: number[] = [];
    let timer: ReturnType<typeof setTimeout> | undefined;
    /** The host for whose connections the latest attempt waits. */
    let awaited: number | undefined;
    const onDelay = () => {
      // A repeat would only lengthen the queue of a host that works.
      if (this.#isAnswering(awaited)) timer = setTimeout(onDelay, HANDSHAKE_DELAY_MS);
      else void start();
    };
    const start = async () => {
      const isRepeat = started >= length;
      const next = (first + started++) % length;
      const index = isRepeat ? (failed.shift() ?? next) : next;
      clearTimeout(timer);
      if (started < length + REPEATS_MAX) timer = setTimeout(onDelay, HANDSHAKE_DELAY_MS);
      const onWaiting = (isWaiting: boolean) => {
        awaited = isWaiting ? index : undefined;
      };
      try {
        const client = this.#at(index);
        resolve(await client.request<T>("GET", path, stop.signal, undefined, onWaiting, parser));
        this.prefer(index);
      } catch (error) {
        if (stop.signal.aborted) return;
        if (!isHostFailure(error)) {
          if (error instanceof TandaError) this.prefer(index);
          return reject(error);
        }
        this.#avoid(index);
        failed.push(index);
        // A repeat must not prolong the caller's timeout.
        if (!isRepeat && --remaining === 0) reject(error);
        else if (started < length) void start();
      }
    };
    const unregister = onAbort(signal, () => reject(signal?.reason));
    if (!signal?.aborted) void start();
    return promise.finally(() => {
      clearTimeout(timer);
      unregister();
      stop.abort();
    });
  }

  #isAnswering(index = -1): boolean {
    return performance.now() - (this.#answeredAt[index] ?? -Infinity) < TRUSTED_MS;
  }

  #avoid(index: number): void {
    if (index !== this.#preferred) return;
    this.#preferred = (index + 1) % this.#clients.length;
    this.#trustedUntil = 0;
  }

  #at(index: number): Client {
    return this.#clients[index] as Client;
  }
}

/** Whether the host could not serve the request, whatever the request was. */
export function isHostFailure(error: unknown): boolean {
  return error instanceof ConnectionError || isUnavailable(error);
}

function hadNoEffect(error: unknown): boolean {
  return error instanceof ConnectionError ? !error.outcomeUnknown : isRefusal(error, ...NOT_READY);
}
