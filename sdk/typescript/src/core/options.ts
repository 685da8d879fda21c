import type { TandaError } from "./errors.js";

/** Certificates and keys, in PEM format. */
export interface TlsOptions {
  /** The trusted certificate authorities. Default: those of the runtime. */
  ca?: string | Uint8Array;
  /** The client's certificate chain. */
  cert?: string | Uint8Array;
  /** The private key of `cert`. */
  key?: string | Uint8Array;
  /** The passphrase of an encrypted `key`. */
  passphrase?: string;
  /** The name that the broker's certificate must have. Default: the host that is dialled. */
  servername?: string;
}

/** The delay between attempts doubles, and jitter shortens it by up to half. */
export interface ReconnectOptions {
  /** Default: 100. */
  initialDelayMs?: number;
  /** Default: 5,000. */
  maxDelayMs?: number;
}

/** A change of the client's state. Only FireMQ reports `paused` and `resumed`. */
export type Status =
  | { state: "connected"; address: string }
  | { state: "reconnecting"; error: TandaError }
  | { state: "paused" | "resumed" }
  | { state: "closed"; error?: TandaError };

/** The option of calls that can be aborted. */
export interface Abortable {
  /** Aborts the call. A request that was already sent may still take effect. */
  signal?: AbortSignal;
}

/**
 * Returns an access token (a JWT). A client calls it to log in, and again when half of the token's
 * remaining lifetime has passed. `signal` is aborted after 10 s, or when the client closes.
 */
export type TokenCallback = (options: { signal: AbortSignal }) => string | Promise<string>;

/** The options that Fila and FireMQ clients share. */
export interface ClientOptions extends Abortable {
  /** Logs in with tokens, and renews them without a reconnect. */
  token?: TokenCallback;
  /** The time limit for opening one connection. Default: 10,000. */
  connectTimeoutMs?: number;
  /** The time limit for a reply, except to a FireMQ publish, a redrive or a move. Default: 60,000. */
  requestTimeoutMs?: number;
  /** The idle time after which TCP probes the broker. 0 turns the probes off. Default: 30,000. */
  tcpKeepaliveMs?: number;
  /** With `false`, a lost connection closes the client. So does a refused key or password. */
  reconnect?: ReconnectOptions | false;
  /** How long a call waits for a connection, or for a cluster's leader. Default: 10,000. */
  waitMs?: number;
  /** The limit on unconfirmed messages. Further messages wait. Default: 1,024. */
  maxInFlight?: number;
  /**
   * Sends a message again if the connection is lost before its confirm. Fila resends only messages
   * with an idempotency key. With FireMQ, the message may then arrive twice. Default: `false`.
   */
  resend?: boolean;
  /** Receives each change of state. */
  onStatus?: (status: Status) => void;
  /**
   * Receives a line for each outage, unknown option, and failure that no `onError` receives.
   * `false` discards the lines. Default: `console.warn`.
   */
  log?: ((line: string) => void) | false;
}

/** The options of `close`. */
export interface CloseOptions {
  /** How long to wait for running handlers, confirms and settlements. Default: 5,000. */
  timeoutMs?: number;
}
