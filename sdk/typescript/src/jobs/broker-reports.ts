import { backoff, sleep } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import { isRefusal } from "../management/errors.js";
import { toQuery } from "../management/fields.js";
import { segment } from "../management/http.js";
import type { Endpoint } from "./endpoint.js";
import { type Reference, toHandle } from "./keys.js";
import type { Lookup } from "./lookup.js";
import type { CancelJobOptions, JobReport } from "./model.js";
import { isFinal, type ReportStore, toReport, type Watcher } from "./report.js";
import { WatchLink } from "./watch-link.js";

/** The answers of release 0.1.6, and of a cluster in a rolling upgrade. */
const UNSUPPORTED = ["not_found", "needs_finalize"];
const NOT_STORED = "the broker stores no results; upgrade it, and run `tanda cluster finalize`";

/** Uses the broker's routes for reports, or its lookup of messages if it has none. */
export class BrokerReports implements ReportStore {
  readonly #endpoint: Endpoint;
  readonly #lookup: Lookup;
  readonly #link: WatchLink;
  readonly #closed: AbortSignal;

  constructor(endpoint: Endpoint, lookup: Lookup, closed: AbortSignal) {
    this.#endpoint = endpoint;
    this.#lookup = lookup;
    this.#link = new WatchLink(endpoint, closed);
    this.#closed = closed;
  }

  async read(job: Reference, signal?: AbortSignal): Promise<JobReport> {
    try {
      return toReport(await this.#endpoint.getExact(this.#path(job), signal));
    } catch (error) {
      if (!isRefusal(error, ...UNSUPPORTED)) throw error;
      const status = await this.#lookup.status(job, signal);
      return status.state === "completed" ? { ...status, resultError: NOT_STORED } : status;
    }
  }

  async cancel(job: Reference, { force, forgetKey }: CancelJobOptions): Promise<boolean> {
    const path = `${this.#path(job)}/cancel?${toQuery({ force, forgetKey })}`;
    try {
      return (await this.#endpoint.request<{ cancelled: boolean }>("POST", path)).cancelled;
    } catch (error) {
      if (!isRefusal(error, ...UNSUPPORTED)) throw error;
      return this.#lookup.cancel(job, { force, forgetKey });
    }
  }

  async watch(job: Reference, watcher: Watcher): Promise<JobReport> {
    const { stop } = watcher;
    for (let attempt = 0; ; attempt++) {
      try {
        const report = await this.#watchOrRead(job, watcher);
        if (isFinal(report)) return report;
        watcher.onReport(report);
      } catch (error) {
        if (stop.aborted || !isRetryable(error)) throw error;
        watcher.onRetry(error);
      }
      await sleep(backoff(attempt, 20, 1000), stop.signal);
    }
  }

  /** If the broker or a proxy refuses the watch, a read gives the report or the reason. */
  async #watchOrRead(job: Reference, watcher: Watcher): Promise<JobReport> {
    const { stop } = watcher;
    try {
      const connection = this.#link.current ?? (await stop.race(this.#link.open()));
      return await connection.watch(toHandle(job.queue, job.idempotencyKey), watcher);
    } catch (error) {
      this.#closed.throwIfAborted();
      if (stop.aborted || isRetryable(error)) throw error;
      return stop.race(this.read(job, stop.signal));
    }
  }

  #path({ queue, idempotencyKey }: Reference): string {
    const handle = toHandle(queue, idempotencyKey);
    return `${this.#endpoint.reportsPath}/${segment("the handle", handle)}`;
  }
}

function isRetryable(error: unknown): boolean {
  return error instanceof TandaError && error.retryable;
}
