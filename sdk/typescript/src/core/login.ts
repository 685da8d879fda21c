import { sleep } from "./async.js";
import type { Connection } from "./connection.js";
import { BrokerError, ConnectionError } from "./errors.js";
import type { Log } from "./log.js";
import type { TokenCallback } from "./options.js";
import { type Owner, type Token, TokenCache } from "./token.js";

/** The codes of Fila, FireMQ and the HTTP upgrade. */
const REFUSALS = ["Unauthorized", 403, "unauthorized"];

/** Logs a client's connections in with tokens, and renews each login while its connection lasts. */
export class TokenLogin {
  readonly #tokens: TokenCache;
  readonly #log: Log;
  /** A dial may return a connection that is already open. */
  readonly #renewing = new WeakSet<Connection>();
  #hasLoggedIn = false;

  constructor(callback: TokenCallback, owner: Owner) {
    this.#tokens = new TokenCache(callback, owner);
    this.#log = owner.log;
  }

  async open<C extends Connection>(dial: (token: string) => Promise<C>): Promise<C> {
    const token = await this.#tokens.current();
    let connection: C;
    try {
      connection = await dial(token.reveal());
    } catch (cause) {
      const refused = cause instanceof BrokerError && REFUSALS.includes(cause.code);
      if (!refused || !this.#hasLoggedIn) throw cause;
      // Unlike a password, the next token may be accepted, so the client keeps reconnecting.
      this.#tokens.invalidate(token);
      throw new ConnectionError(`the broker refused the token: ${cause.message}`, { cause });
    }
    this.#hasLoggedIn = true;
    if (!this.#renewing.has(connection)) void this.#renew(connection, token);
    this.#renewing.add(connection);
    return connection;
  }

  async #renew(connection: Connection, first: Token): Promise<void> {
    const ended = new AbortController();
    void connection.closed.then(() => ended.abort());
    for (let accepted = first, latest = first; !connection.error;) {
      try {
        await sleep(accepted.renewalDelayMs, ended.signal);
        this.#tokens.invalidate(latest);
        latest = await this.#tokens.current();
        if (latest.reveal() !== accepted.reveal()) await connection.renewToken(latest.reveal());
        accepted = latest;
      } catch (error) {
        if (!connection.error) this.#log.write("cannot renew the token", error);
      }
    }
  }
}
