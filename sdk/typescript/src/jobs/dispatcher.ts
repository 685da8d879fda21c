import { backoff } from "../core/async.js";
import { errorText } from "../core/error-text.js";
import type { Log } from "../core/log.js";
import type { Delivery } from "../fila/delivery.js";
import { isPermanent, PermanentError } from "../fila/failure.js";
import { checkResult, type Processor } from "../fila/handler.js";
import { JOB_HEADER } from "../fila/message.js";
import { andThen } from "./arguments.js";
import { Continuation, type Continuations } from "./continuation.js";
import { currentTenant } from "./definition.js";
import { CONTINUED_HEADER, TRACK_HEADER } from "./headers.js";
import type { JobHandler, Middleware } from "./model.js";
import type { JobSettings } from "./queues.js";
import { Run, type SignalSource } from "./run.js";

const UNKNOWN_DELAY_MS = 10_000;
const OVERLAP_DELAY_MS = 1000;
/** Tells the broker that the worker limits the attempts. */
const RETRY_PREFIX = "tanda:retry:";
/** The outcome of a parent whose earlier attempt has closed its continuation. */
const CONTINUED = Symbol();

/** Runs the jobs of one queue by their names, and applies the retry rules of their definitions. */
export class Dispatcher implements Processor {
  readonly queue: string;

  readonly #handlers = new Map<string | undefined, JobHandler>();
  readonly #middleware: Middleware[];
  readonly #log: Log;
  readonly #continuations: Continuations;
  /** The keys of the unique jobs whose handlers have not returned. */
  readonly #runningKeys = new Set<string>();
  #settings: () => JobSettings | undefined = () => undefined;

  /** Returns one dispatcher for each queue of `handlers`. */
  static byQueue(
    handlers: readonly JobHandler[],
    middleware: readonly Middleware[],
    log: Log,
    continuations: Continuations,
  ): Dispatcher[] {
    if (!handlers.every((it) => it?.definition)) {
      throw new TypeError("a handler has no definition; pass the result of job.handle(function)");
    }
    const queues = new Set(handlers.map((it) => it.definition.queue));
    return Array.from(queues, (it) => new Dispatcher(it, handlers, middleware, log, continuations));
  }

  private constructor(
    queue: string,
    handlers: readonly JobHandler[],
    middleware: readonly Middleware[],
    log: Log,
    continuations: Continuations,
  ) {
    this.queue = queue;
    this.#middleware = middleware.filter((it) => it.run);
    this.#log = log;
    this.#continuations = continuations;
    for (const handler of handlers.filter((it) => it.definition.queue === queue)) {
      for (const name of handler.definition.names) {
        if (this.has(name)) throw new TypeError(`the job "${name}" has two handlers; remove one`);
        this.#handlers.set(name, handler);
      }
    }
  }

  has(name: string | undefined): boolean {
    return this.#handlers.has(name);
  }

  hasSameJobs(other: Dispatcher): boolean {
    const names = [...this.#handlers.keys()];
    return names.length === other.#handlers.size && names.every((it) => other.has(it));
  }

  /** `settings` returns the queue's latest known settings. */
  useSettings(settings: () => JobSettings | undefined): void {
    this.#settings = settings;
  }

  handle(delivery: Delivery, source: SignalSource): unknown {
    if (!(CONTINUED_HEADER in delivery.headers)) return this.#start(delivery, source);
    return this.#continuations.store
      .isClosed(delivery, source.signal)
      .then((isClosed) => (isClosed ? CONTINUED : this.#start(delivery, source)));
  }

  complete(delivery: Delivery, returned: unknown, source: SignalSource): Promise<void> | void {
    const { settled, headers, lease } = delivery;
    if (settled || returned === CONTINUED) return;
    if (returned instanceof Continuation) return returned.send(source.signal);
    const handler = TRACK_HEADER in headers && this.#handlers.get(headers[JOB_HEADER]);
    if (!handler) return;
    return andThen(handler.definition.results.encode(returned), (result) => {
      lease.result = result;
    });
  }

  isUnique(delivery: Delivery): boolean {
    return this.#uniqueKey(delivery) !== undefined;
  }

  timeoutMs(delivery: Delivery): number | undefined {
    return this.#handlers.get(delivery.headers[JOB_HEADER])?.definition.options.timeoutMs;
  }

  settleFailure(delivery: Delivery, error: unknown): Promise<void> {
    const options = this.#handlers.get(delivery.headers[JOB_HEADER])?.definition.options;
    const { attempts = Infinity, backoff: delays } = options ?? {};
    if (isPermanent(error) || delivery.attempt >= attempts) return delivery.reject(error);
    const reason = this.#overridesQueue(attempts) ? RETRY_PREFIX + errorText(error) : error;
    if (!delays) return delivery.nack(reason);
    // With an initial delay of 0, an infinite power would give NaN.
    const delayMs = backoff(Math.min(delivery.attempt - 1, 64), delays.initialMs, delays.maxMs);
    return delivery.nack(reason, { retryAfterMs: delayMs * (1 - Math.random() / 2) });
  }

  #start(delivery: Delivery, source: SignalSource): unknown {
    const handler = this.#handlers.get(delivery.headers[JOB_HEADER]);
    if (!handler) return this.#postponeUnknown(delivery);
    const { name, options } = handler.definition;
    const { attempts = Infinity } = options;
    if (delivery.attempt > attempts) {
      throw new PermanentError(`the job "${name}" has used all its attempts (${attempts})`);
    }
    const queueLimit = this.#settings()?.max_attempts ?? Infinity;
    const limit = this.#overridesQueue(attempts) ? attempts : Math.min(attempts, queueLimit);
    const job = new Run(name, delivery, limit, source, this.#continuations);
    const run = () => currentTenant.run(job.tenant, () => this.#run(handler, job, 0));
    const key = this.#uniqueKey(delivery);
    return key === undefined ? run() : this.#runAlone(key, delivery, run);
  }

  /** Whether a definition's attempts exceed a default `max-attempts`, and so replace it. */
  #overridesQueue(attempts: number): boolean {
    const queue = attempts < Infinity ? this.#settings() : undefined;
    return !!queue?.has_default_attempts && attempts > (queue.max_attempts ?? Infinity);
  }

  #uniqueKey({ headers }: Delivery): string | undefined {
    const header = this.#settings()?.unique_header;
    return header ? headers[header] : undefined;
  }

  /** After a lost lease, the broker can deliver the key's next job while a handler still runs. */
  async #runAlone(key: string, delivery: Delivery, run: () => unknown): Promise<unknown> {
    if (this.#runningKeys.has(key)) {
      const reason = "an earlier run of the unique job has not returned";
      return delivery.postpone(OVERLAP_DELAY_MS, reason);
    }
    this.#runningKeys.add(key);
    try {
      return await run();
    } finally {
      this.#runningKeys.delete(key);
    }
  }

  /** Returns the handler's return value, which no middleware sees. */
  #run(handler: JobHandler, job: Run, depth: number): unknown {
    const middleware = this.#middleware[depth];
    if (!middleware) return handler.run(job, (reason) => this.#postpone(job.delivery, reason));
    let returned: unknown;
    const next = async () => {
      returned = await this.#run(handler, job, depth + 1);
      checkResult(returned);
    };
    return Promise.resolve(middleware.run?.(job, next)).then((own) => {
      checkResult(own);
      return returned;
    });
  }

  #postponeUnknown(delivery: Delivery): Promise<void> {
    const name = delivery.headers[JOB_HEADER];
    const reason = name
      ? `the worker has no handler for the job "${name}"`
      : `the message has no header ${JOB_HEADER}`;
    return this.#postpone(delivery, reason);
  }

  /** During a deployment, a newer worker may know the job. */
  #postpone(delivery: Delivery, reason: string): Promise<void> {
    this.#log.write("a job is postponed", `queue "${this.queue}", message ${delivery.id}`, reason);
    return delivery.postpone(UNKNOWN_DELAY_MS * (0.8 + 0.4 * Math.random()), reason);
  }
}
