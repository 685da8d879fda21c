import type { Log } from "./log.js";
import type { ClientOptions, ReconnectOptions, TlsOptions } from "./options.js";

const WARNINGS_MAX = 100;
const SIMILARITY_MIN = 0.4;

/** The options of a call. The compiler checks that none is missing. */
export type Known<Options> = Record<keyof Options, true>;

export const CLIENT_OPTIONS: Known<ClientOptions> = {
  signal: true,
  token: true,
  connectTimeoutMs: true,
  requestTimeoutMs: true,
  tcpKeepaliveMs: true,
  reconnect: true,
  waitMs: true,
  maxInFlight: true,
  resend: true,
  onStatus: true,
  log: true,
};
const RECONNECT_OPTIONS: Known<ReconnectOptions> = { initialDelayMs: true, maxDelayMs: true };
const TLS_OPTIONS: Known<TlsOptions> = {
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  servername: true,
};

/** Warns once of each option that a call ignores, which JavaScript would not notice otherwise. */
export class UnknownOptions {
  readonly #log: Log;
  readonly #reported = new Set<string>();

  constructor(log: Log) {
    this.#log = log;
  }

  /** Checks a client's options, including the nested ones. */
  checkClient(owner: string, given: { reconnect?: unknown; tls?: unknown }, known: object): void {
    this.check(owner, given, known);
    this.check("reconnect", given.reconnect, RECONNECT_OPTIONS);
    this.check("tls", given.tls, TLS_OPTIONS);
  }

  /** `elsewhere` has the options that belong in another argument, with that argument's name. */
  check(owner: string, given: unknown, known: object, elsewhere?: [string, object]): void {
    if (typeof given !== "object" || given === null) return;
    for (const name of Object.keys(given)) {
      if (Object.hasOwn(known, name) || Reflect.get(given, name) === undefined) continue;
      const problem = `${owner} has no option "${name}"`;
      if (this.#reported.has(problem) || this.#reported.size >= WARNINGS_MAX) continue;
      this.#reported.add(problem);
      this.#log.write("an option is ignored", `${problem}; ${advice(name, known, elsewhere)}`);
    }
  }
}

function advice(name: string, known: object, [argument, others] = ["", {}]): string {
  let nearest: string | undefined;
  let best = SIMILARITY_MIN;
  for (const candidate of Object.keys({ ...known, ...others })) {
    const score = similarity(name, candidate);
    if (score > best) [nearest, best] = [candidate, score];
  }
  if (!nearest) return `its options are ${Object.keys(known).join(", ")}`;
  return `did you mean "${nearest}"${nearest in known ? "" : ` in ${argument}`}?`;
}

/** The Dice coefficient of the letter pairs. Unlike an edit distance, it tolerates a missing unit. */
function similarity(a: string, b: string): number {
  const [left, right] = [pairs(a), pairs(b)];
  return (2 * [...left].filter((pair) => right.has(pair)).length) / (left.size + right.size);
}

function pairs(name: string): Set<string> {
  const letters = `^${name.toLowerCase().replace(/[_-]/g, "")}`;
  return new Set(Array.from(letters.slice(1), (_, index) => letters.slice(index, index + 2)));
}
