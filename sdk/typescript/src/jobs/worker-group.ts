import { noop, onAbort } from "../core/async.js";
import type { Log } from "../core/log.js";
import { JOB_HEADER } from "../fila/message.js";
import type { Route, Worker } from "../fila/worker.js";
import type { Dispatcher } from "./dispatcher.js";

/** The workers of one client on one queue. They pass each job to one that has its handler. */
export class WorkerGroup {
  readonly #log: Log;
  /** A worker that has not subscribed yet is a member too, so its jobs wait for it. */
  readonly #members = new Map<Dispatcher, Promise<Worker | undefined>>();
  #hasWarned = false;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Starts a worker, which stays a member until `stopping` is aborted or its subscription ends. */
  join(
    dispatcher: Dispatcher,
    stopping: AbortSignal,
    start: (route: Route) => Promise<Worker>,
  ): Promise<Worker> {
    this.#warnIfDifferent(dispatcher);
    const started = start(({ headers }) => {
      const name = headers[JOB_HEADER];
      return dispatcher.has(name) ? undefined : this.#nextWorkerFor(name);
    });
    const { promise, resolve } = Promise.withResolvers<Worker | undefined>();
    const leave = () => {
      this.#members.delete(dispatcher);
      resolve(undefined);
    };
    this.#members.set(dispatcher, promise);
    onAbort(stopping, leave);
    started.then(resolve, noop);
    started.then((worker) => worker.subscriptionEnded).then(leave, leave);
    return started;
  }

  #nextWorkerFor(name: string | undefined): Promise<Worker | undefined> | undefined {
    for (const [dispatcher, worker] of this.#members) {
      if (!dispatcher.has(name)) continue;
      // Moving the member to the end lets the workers that have the handler take turns.
      this.#members.delete(dispatcher);
      this.#members.set(dispatcher, worker);
      return worker;
    }
    return undefined;
  }

  #warnIfDifferent(dispatcher: Dispatcher): void {
    const others = [...this.#members.keys()];
    if (this.#hasWarned || others.every((it) => it.hasSameJobs(dispatcher))) return;
    this.#hasWarned = true;
    this.#log.write(
      "workers with different handlers share a queue",
      `in the queue "${dispatcher.queue}", one job's backlog can delay the other jobs; ` +
        "give the jobs of one worker another queue",
    );
  }
}
