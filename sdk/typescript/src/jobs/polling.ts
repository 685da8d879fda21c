import { abortable, backoff, onAbort, sleep } from "../core/async.js";
import { integer, messageOf, TandaError } from "../core/errors.js";
import type { JobStatus, WaitOptions } from "./model.js";

/** A job has not ended within the time of `Jobs.wait`. The job continues. */
export class WaitTimeoutError extends TandaError {
  override name = "WaitTimeoutError";
}

/** Polls until a job's state is final, also through an outage. */
export async function pollUntilFinal(
  status: (signal: AbortSignal) => Promise<JobStatus>,
  { timeoutMs, signal }: WaitOptions,
): Promise<JobStatus> {
  integer("timeoutMs", timeoutMs, 1);
  const stop = new AbortController();
  let latest = "the broker has not answered";
  const timer = setTimeout(() => {
    const problem = `the job has not ended within ${timeoutMs} ms; ${latest}`;
    stop.abort(new WaitTimeoutError(problem, { retryable: true }));
  }, timeoutMs);
  const unregister = onAbort(signal, () => stop.abort(signal?.reason));
  try {
    for (let polls = 0; ; polls++) {
      try {
        const found = await abortable(status(stop.signal), stop.signal);
        if (found.state !== "waiting" && found.state !== "running") return found;
        latest = `it is still ${found.state}`;
      } catch (error) {
        if (!(error instanceof TandaError && error.retryable)) throw error;
        latest = `the last request failed: ${messageOf(error)}`;
      }
      await sleep(backoff(polls, 20, 1000), stop.signal);
    }
  } finally {
    clearTimeout(timer);
    unregister();
  }
}
