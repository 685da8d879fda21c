import { JOB_HEADER } from "../fila/message.js";
import type { Sent } from "../fila/model.js";
import type { Backend } from "./backend.js";
import { toHandle } from "./keys.js";
import type { JobMessage, Middleware, Tracked } from "./model.js";
import { Scope, tenantIn } from "./scope.js";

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

  /** Like `send`, but a message that has a tenant keeps it. */
  relay(message: JobMessage, signal?: AbortSignal): Promise<Sent> {
    const scope = new Scope(message);
    const kept = tenantIn(message);
    return this.#wrap(message, 0, async (it) =>
      this.#backend.send(scope.apply(kept ? { ...it, fairnessKey: kept } : it), signal),
    );
  }

  /** Like `send`, but sends what `finish` makes of the message that the middleware has passed on. */
  sendFinished(
    message: JobMessage,
    signal: AbortSignal,
    finish: (message: JobMessage) => JobMessage,
  ): Promise<Sent> {
    const scope = new Scope(message);
    return this.#wrap(message, 0, async (it) =>
      this.#backend.send(finish(scope.apply(it)), signal),
    );
  }

  /** Returns the message as the middleware leaves it, without sending it. */
  async prepare(message: JobMessage): Promise<JobMessage> {
    const scope = new Scope(message);
    let prepared: JobMessage | undefined;
    await this.#wrap({ ...message, headers: { ...message.headers } }, 0, async (it) => {
      prepared = scope.apply(it);
      return { id: "", duplicate: false };
    });
    if (prepared) return prepared;
    const problem = `a middleware has dropped the job "${message.headers[JOB_HEADER]}"`;
    throw new TypeError(`${problem}; let it call next or throw`);
  }

  async sendTracked(message: JobMessage, signal?: AbortSignal): Promise<Tracked> {
    let stored = message;
    const sent = await this.send(message, signal, (it) => {
      stored = it;
    });
    return { ...sent, handle: toHandle(stored.queue, `${stored.idempotencyKey}`) };
  }

  #wrap(message: JobMessage, depth: number, store: Next): Promise<Sent> {
    const middleware = this.#middleware[depth];
    if (!middleware?.send) return store(message);
    return middleware.send(message, (it) => this.#wrap(it, depth + 1, store));
  }
}
