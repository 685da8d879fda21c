import type { Sent } from "../fila/model.js";
import type { Backend } from "./backend.js";
import type { JobMessage, Middleware, Tracked } from "./model.js";
import { Scope } from "./scope.js";

type Next = (message: JobMessage) => Promise<Sent>;

/** Passes messages through the middleware to the backend. */
export class Sender {
  readonly #backend: Backend;
  readonly #middleware: readonly Middleware[];

  constructor(backend: Backend, middleware: readonly Middleware[]) {
    this.#backend = backend;
    this.#middleware = middleware.filter((it) => it.send);
  }

  /** `inspect` sees the message that the middleware has passed on, and can refuse it by throwing. */
  send(
    message: JobMessage,
    signal?: AbortSignal,
    inspect?: (message: JobMessage) => void,
  ): Promise<Sent> {
    if (this.#middleware.length === 0) return this.#backend.send(message, signal);
    const scope = new Scope(message);
    return this.#wrap(message, 0, (changed) => {
      // An async function would take more CPU time for each message.
      try {
        const stored = scope.apply(changed);
        inspect?.(stored);
        return this.#backend.send(stored, signal);
      } catch (error) {
        return Promise.reject(error);
      }
    });
  }

  async sendTracked(message: JobMessage, signal?: AbortSignal): Promise<Tracked> {
    const scope = new Scope(message);
    let stored = message;
    const sent = await this.send(message, signal, (it) => {
      stored = it;
    });
    return { ...sent, handle: scope.handleOf(stored) };
  }

  #wrap(message: JobMessage, depth: number, store: Next): Promise<Sent> {
    const middleware = this.#middleware[depth];
    if (!middleware?.send) return store(message);
    return middleware.send(message, (it) => this.#wrap(it, depth + 1, store));
  }
}
