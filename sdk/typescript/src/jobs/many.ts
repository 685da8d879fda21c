import { messageOf, TandaError } from "../core/errors.js";
import type { Sent } from "../fila/model.js";

const WINDOW_JOBS = 256;

/** A send of `Jobs.sendMany` has failed. `cause` is the first error. */
export class SendManyError extends TandaError {
  override name = "SendManyError";
  /** The outcome of each job, in order. The jobs beyond its end were not sent. */
  readonly results: PromiseSettledResult<Sent>[];

  /** @internal */
  constructor(results: PromiseSettledResult<Sent>[]) {
    const index = results.findIndex((it) => it.status === "rejected");
    const cause: unknown = (results[index] as PromiseRejectedResult).reason;
    const outcomeUnknown = results.some((it) => "reason" in it && it.reason?.outcomeUnknown);
    const problem = `job ${index} failed, and "results" says which jobs were stored`;
    super(`${problem}: ${messageOf(cause)}`, { cause, outcomeUnknown });
    this.results = results;
  }
}

/** An error of the iterable counts as the failure of its next job. */
export async function sendInWindows<T>(
  items: Iterable<T>,
  send: (item: T) => Promise<Sent>,
): Promise<Sent[]> {
  const sent: Sent[] = [];
  for (const window of windows(items, send)) {
    const results = await Promise.allSettled(window);
    if (!results.every((it) => it.status === "fulfilled")) {
      const earlier = sent.map((value) => ({ status: "fulfilled" as const, value }));
      throw new SendManyError([...earlier, ...results]);
    }
    for (const { value } of results) sent.push(value);
  }
  return sent;
}

function* windows<T>(items: Iterable<T>, send: (item: T) => Promise<Sent>) {
  let window: Promise<Sent>[] = [];
  try {
    for (const item of items) {
      if (window.push(send(item)) < WINDOW_JOBS) continue;
      yield window;
      window = [];
    }
  } catch (error) {
    window.push(Promise.reject(error));
  }
  yield window;
}
