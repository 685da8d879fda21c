import { sleep } from "../core/async.js";
import { ConnectionError, messageOf } from "../core/errors.js";
import type { Log } from "../core/log.js";
import type { FireConnection } from "./connection.js";
import { FireError } from "./errors.js";
import type { Subscriber } from "./subscriber.js";
import type { Restore, Topology } from "./topology.js";

const NOT_FOUND = 404;
const RESOURCE_LOCKED = 405;
const RETRY_DELAY_MS = 500;
const DEAD_PEER_TIMEOUT_MS = 90_000;
const RELEASE_MARGIN_MS = 15_000; // A cluster keeps the locks of a lost node for a grace period.

/**
 * Restores a client's declarations and subscriptions on a new connection. It retries locked queues
 * for as long as the broker may need to notice the lost connection.
 */
export class Recovery {
  readonly #topology: Topology;
  readonly #connection: FireConnection;
  readonly #log: Log;
  readonly #startedAt = performance.now();
  readonly #lockWaitMs: number;
  readonly #failures = new Map<string, FireError>();
  /** The queues that have had their one retry after a 404. */
  readonly #missed = new Set<string>();
  /** The server-named queues that a later pass must not create again. */
  readonly #renamed = new Set<string>();
  #waiting = new Set<Subscriber>();
  /** The queues of the current pass. The first pass covers all. */
  #retried: Set<string> | undefined;
  #locked = new Set<string>();

  constructor(topology: Topology, connection: FireConnection, lost: FireConnection, log: Log) {
    this.#topology = topology;
    this.#connection = connection;
    this.#log = log;
    // The broker does not expect heartbeats from a publisher that it has blocked.
    const floorMs = lost.paused || lost.heartbeatMs === 0 ? DEAD_PEER_TIMEOUT_MS : 0;
    this.#lockWaitMs = Math.max(2 * lost.heartbeatMs, floorMs) + RELEASE_MARGIN_MS;
  }

  get isComplete(): boolean {
    return this.#locked.size === 0;
  }

  /** Restores what is not locked. Rejects if the connection is lost or its node cannot serve. */
  async start(subscribers: Iterable<Subscriber>): Promise<void> {
    this.#waiting = new Set(subscribers);
    await this.#topology.declareExchanges(this.#declare);
    await this.#pass();
  }

  /** Restores the locked queues, and returns whether it has. A failure ends the connection. */
  async retry(closing: AbortSignal): Promise<boolean> {
    this.#log.write("waiting for a locked or missing queue", [...this.#locked][0]);
    try {
      while (!this.isComplete) {
        await sleep(RETRY_DELAY_MS, closing);
        // The subscribers may already belong to the next connection.
        if (this.#connection.error) return false;
        this.#retried = this.#locked;
        this.#locked = new Set();
        await this.#pass();
      }
    } catch (cause) {
      const message = `the client cannot restore a queue: ${messageOf(cause)}`;
      if (!closing.aborted) this.#connection.destroy(new ConnectionError(message, { cause }));
    }
    return !closing.aborted && !this.#connection.error;
  }

  async #pass(): Promise<void> {
    await this.#topology.declareQueues(this.#declare, this.#renamed);
    if (this.#locked.size === this.#retried?.size) return;
    // The end of an old exclusive queue may just have deleted an auto-delete exchange.
    await this.#topology.declareExchanges(this.#declare, { onlyAutoDelete: !this.#retried });
    await this.#topology.declareBindings(this.#declare);
    const waiting = this.#waiting;
    await Promise.all(
      Array.from(waiting, async (each) => (await this.#subscribe(each)) && waiting.delete(each)),
    );
  }

  readonly #declare: Restore = async (queue, op, header) => {
    if (queue !== undefined && !this.#isDue(queue)) return undefined;
    try {
      return await this.#connection.request(op, header);
    } catch (error) {
      const failure = this.#onRefusal(error, queue);
      if (!failure) return undefined;
      this.#log.write("cannot restore a declaration", failure);
      if (queue !== undefined && !this.#failures.has(queue)) this.#failures.set(queue, failure);
      return undefined;
    }
  };

  /** Returns false while the queue is locked. */
  async #subscribe(subscriber: Subscriber): Promise<boolean> {
    const { queue } = subscriber;
    if (!this.#isDue(queue)) return false;
    let failure = this.#failures.get(queue);
    try {
      if (!failure) await subscriber.attach(this.#connection, this.#topology.nameOf(queue));
    } catch (error) {
      failure = this.#onRefusal(error, queue);
      if (!failure) return false;
    }
    if (failure) subscriber.end(failure);
    return true;
  }

  #isDue(queue: string): boolean {
    return !this.#locked.has(queue) && (this.#retried?.has(queue) ?? true);
  }

  /** Returns the error if it is final, and throws it if the node cannot serve. */
  #onRefusal(error: unknown, queue: string | undefined): FireError | undefined {
    if (!(error instanceof FireError)) throw error;
    if (queue !== undefined && performance.now() - this.#startedAt < this.#lockWaitMs) {
      // The end of the old connection can auto-delete what this pass has just declared.
      const vanished =
        error.code === NOT_FOUND && (!this.#missed.has(queue) || this.#locked.has(queue));
      if (vanished) this.#missed.add(queue);
      if (vanished || error.code === RESOURCE_LOCKED) {
        this.#locked.add(queue);
        return undefined;
      }
    }
    if (error.code !== RESOURCE_LOCKED) {
      if (error.retryable) throw error;
      return error;
    }
    const reason = error.message.replace(/^\d+: /, "");
    const problem = `${reason}; it was still locked ${this.#lockWaitMs / 1000} s after the reconnect`;
    const advice = "stop that client, or use another queue";
    return new FireError(error.code, `${problem}, so another client holds it: ${advice}`);
  }
}
