// Presents a store's watch as a promise or as an iterator.

import { isDeepStrictEqual } from "node:util";
import { Condition, noop, onAbort } from "../core/async.js";
import { integer, messageOf, TandaError } from "../core/errors.js";
import { Cancellation } from "../fila/cancellation.js";
import type { Reference } from "./keys.js";
import type { JobReport, WaitOptions } from "./model.js";
import type { ReportStore } from "./report.js";

/** A job has not ended within the time of `Jobs.wait` or `Jobs.result`. The job continues. */
export class WaitTimeoutError extends TandaError {
  override name = "WaitTimeoutError";
}

export async function finalReport(
  store: ReportStore,
  job: Reference,
  { timeoutMs, signal }: WaitOptions,
): Promise<JobReport> {
  integer("timeoutMs", timeoutMs, 1);
  const stop = new Cancellation();
  let latest = "the broker has not answered";
  const timer = setTimeout(() => {
    const problem = `the job has not ended within ${timeoutMs} ms; ${latest}`;
    stop.abort(new WaitTimeoutError(problem, { retryable: true }));
  }, timeoutMs);
  const unregister = onAbort(signal, () => stop.abort(signal?.reason));
  try {
    return await store.watch(job, {
      stop,
      onReport({ state }) {
        latest = `it is still ${state}`;
      },
      onRetry(error) {
        latest = `the last request failed: ${messageOf(error)}`;
      },
    });
  } finally {
    clearTimeout(timer);
    unregister();
  }
}

export async function* changesOf(
  store: ReportStore,
  job: Reference,
  signal: AbortSignal | undefined,
): AsyncGenerator<JobReport, void> {
  const stop = new Cancellation();
  const unregister = onAbort(signal, () => stop.abort(signal?.reason));
  const changed = new Condition();
  let latest: JobReport | undefined;
  let hasEnded = false;
  const onReport = (report: JobReport) => {
    latest = report;
    changed.notify();
  };
  const final = store.watch(job, { stop, onReport, onRetry: noop });
  void final.catch(noop).then(() => {
    hasEnded = true;
    changed.notify();
  });
  try {
    for (let yielded: JobReport | undefined; !hasEnded;) {
      if (isDeepStrictEqual(latest, yielded)) {
        await changed.wait();
      } else {
        yielded = latest;
        yield latest as JobReport;
      }
    }
    yield await final;
  } finally {
    unregister();
    stop.abort(undefined);
  }
}
