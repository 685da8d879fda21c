import { abortable, Condition, onAbort, settledWithin } from "./async.js";
import { BrokerError, ConnectionError, TandaError } from "./errors.js";

const CONNECT_DELAY_MS = 250; // RFC 8305, section 5.
// A password check takes time, and each overlapping attempt would be another login.
export const HANDSHAKE_DELAY_MS = 1000;

/** An address as the application or the broker gave it, with one of its IP addresses. */
export interface Target {
  readonly address: string;
  readonly ip?: string;
}

/** Connects to one target, or looks an address up if the target has no IP address. */
export interface Attempt extends Target {
  readonly isRepeat?: boolean;
  /** Whether the node has accepted the TCP connection. */
  accepted?: boolean;
}

/** What the dialer needs from a protocol and a platform. */
export interface Opener<C> {
  /** How many attempts of a round may overlap a silent target with itself. Default: 0. */
  readonly silentRepeatsMax?: number;
  lookup(address: string): Promise<string[]>;
  /** Must close its socket and reject when `signal` is aborted. */
  open(attempt: Attempt, signal: AbortSignal): Promise<C>;
  /** Receives each connection that succeeds but loses. */
  discard(connection: C): void;
}

/** Finds a node that serves, in one round of overlapping attempts on every IP address. */
export class Dialer<C> {
  readonly #opener: Opener<C>;
  readonly #timeoutMs: number;
  readonly #previous: Target | undefined;
  readonly #known: Target[];
  readonly #waiting: Attempt[] = [];
  readonly #running = new Map<Attempt, AbortController>();
  readonly #notReady: Attempt[] = [];
  readonly #ended = new Condition();
  #silentRepeats = 0;
  #outcome: { connection: C } | { error: unknown } | undefined;
  /** The attempt that came furthest has the most useful error. */
  #failure: { progress: number; error: TandaError } | undefined;

  /** Starts after `previous`. The `known` targets need no look-up, so they work without DNS. */
  constructor(opener: Opener<C>, timeoutMs: number, previous?: Target, known: Target[] = []) {
    this.#opener = opener;
    this.#timeoutMs = timeoutMs;
    this.#previous = previous;
    this.#known = known.filter((target) => !isSameTarget(target, previous));
  }

  async dial(addresses: string[], signal: AbortSignal): Promise<C> {
    for (const address of after(addresses, this.#previous?.address)) {
      const known = this.#known.filter((target) => target.address === address);
      this.#waiting.push(...known.map(({ ip }) => ({ address, ip })), { address });
    }
    const unregister = onAbort(signal, () => this.#finish({ error: signal.reason }));
    while (!this.#outcome && this.#waiting.length + this.#running.size > 0) await this.#advance();
    unregister();
    if (this.#outcome && "connection" in this.#outcome) return this.#outcome.connection;
    throw (this.#outcome ?? this.#failure)?.error;
  }

  /** Starts the next attempt, and waits until one has ended or another is due. */
  async #advance(): Promise<void> {
    const ended = this.#ended.wait();
    const attempt = this.#waiting.shift();
    const running = this.#running.size + (attempt ? 1 : 0);
    if (attempt) void this.#run(attempt);
    for (const delayMs of [CONNECT_DELAY_MS, HANDSHAKE_DELAY_MS - CONNECT_DELAY_MS]) {
      await settledWithin(delayMs, ended);
      if (this.#running.size < running || (this.#waiting.length > 0 && !attempt?.accepted)) return;
    }
    // An election ends long before the attempt on a dead node does.
    if (this.#waiting.length === 0 && [...this.#running.keys()].some((each) => !each.isRepeat)) {
      this.#waiting.push(...this.#notReady.splice(0));
      this.#repeatSilent();
    }
  }

  /** A load balancer may have chosen a frozen node, and may choose another for the next attempt. */
  #repeatSilent(): void {
    const silent = [...this.#running.keys()].find((each) => each.accepted);
    if (!silent || this.#silentRepeats >= (this.#opener.silentRepeatsMax ?? 0)) return;
    this.#silentRepeats++;
    this.#waiting.push({ address: silent.address, ip: silent.ip, isRepeat: true });
  }

  async #run(attempt: Attempt): Promise<void> {
    const { address, ip } = attempt;
    const stop = new AbortController();
    const timer = setTimeout(() => {
      stop.abort(new ConnectionError(`${address} did not answer within ${this.#timeoutMs} ms`));
    }, this.#timeoutMs);
    this.#running.set(attempt, stop);
    try {
      if (ip === undefined) {
        this.#onFound(address, await abortable(this.#opener.lookup(address), stop.signal));
      } else {
        const connection = await this.#opener.open(attempt, stop.signal);
        this.#running.delete(attempt);
        if (this.#outcome) this.#opener.discard(connection);
        else this.#finish({ connection });
      }
    } catch (error) {
      this.#onFailure(attempt, error);
    }
    clearTimeout(timer);
    this.#running.delete(attempt);
    this.#ended.notify();
  }

  #onFound(address: string, ips: string[]): void {
    const targets = after([...new Set(ips)], this.#previous?.ip).map((ip) => ({ address, ip }));
    const isNew = (target: Target) => !this.#known.some((each) => isSameTarget(each, target));
    this.#waiting.unshift(...targets.filter(isNew));
  }

  #onFailure({ address, ip, accepted }: Attempt, error: unknown): void {
    const refused = error instanceof BrokerError;
    if (!(error instanceof TandaError) || (refused && !error.retryable)) {
      this.#finish({ error });
      return;
    }
    if (refused) this.#notReady.push({ address, ip, isRepeat: true });
    const progress = refused ? 2 : accepted ? 1 : 0;
    if (progress >= (this.#failure?.progress ?? 0)) this.#failure = { progress, error };
  }

  #finish(outcome: { connection: C } | { error: unknown }): void {
    this.#outcome ??= outcome;
    for (const stop of this.#running.values()) stop.abort();
  }
}

export function isSameTarget(a: Target, b: Target | undefined): boolean {
  return a.address === b?.address && a.ip === b.ip;
}

/** Rotates `items` so that they end with `last`, if they contain it. */
function after(items: string[], last = ""): string[] {
  const first = items.indexOf(last) + 1;
  return [...items.slice(first), ...items.slice(0, first)];
}
