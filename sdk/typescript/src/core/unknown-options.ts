import type { Abortable, ClientOptions, ReconnectOptions, TlsOptions } from "./options.js";

const SIMILARITY_MIN = 0.4;

/** The options of a call. The compiler checks that none is missing. */
export type Known<Options> = Record<keyof Options, true>;

export const ABORTABLE: Known<Abortable> = { signal: true };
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

/**
 * Refuses an option that the call would ignore, which JavaScript would not notice otherwise.
 * `elsewhere` has the options that belong in another argument, with that argument's name.
 */
export function checkOptions<Options extends object>(
  owner: string,
  given: Options | undefined,
  known: Known<NoInfer<Options>>,
  elsewhere?: [string, object],
): void {
  if (given == null) return;
  if (typeof given !== "object") {
    throw new TypeError(`the options of ${owner} have the type ${typeof given}; pass an object`);
  }
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(known, name) || Reflect.get(given, name) === undefined) continue;
    throw new TypeError(`${owner} has no option "${name}"; ${advice(name, known, elsewhere)}`);
  }
}

/** Checks a client's options, including the nested ones. */
export function checkClientOptions<
  Options extends { reconnect?: ReconnectOptions | boolean; tls?: TlsOptions | boolean },
>(owner: string, given: Options, known: Known<NoInfer<Options>>): void {
  checkOptions(owner, given, known);
  const { reconnect, tls } = given;
  if (typeof reconnect === "object") checkOptions("reconnect", reconnect, RECONNECT_OPTIONS);
  if (typeof tls === "object") checkOptions("tls", tls, TLS_OPTIONS);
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
