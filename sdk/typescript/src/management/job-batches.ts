// Checks and sends the jobs of `sendJobBatch`.

import { withContext } from "../core/errors.js";
import { toKey } from "../fila/message.js";
import type { Key, MessageInput, Sent } from "../fila/model.js";
import { ManagementError } from "./errors.js";
import type { JobBatch } from "./model.js";

/** A larger window outlives V8's young generation, and its garbage then accumulates. */
const WINDOW_JOBS = 256;

/** The outcome and the idempotency key of each job of a window. */
export interface SentWindow {
  results: PromiseSettledResult<Sent>[];
  keys: (Key | undefined)[];
}

interface Target {
  queue: string;
  name: Key;
  fairnessKey: Key | undefined;
  /** The queue's `batch-header`. */
  header: unknown;
}

/** Returns copies of the messages that have the batch's header and fairness key. */
export function toJobs(messages: MessageInput[], target: Target): MessageInput[] {
  const { queue, header } = target;
  if (typeof header !== "string") {
    const problem = `the queue "${queue}" has no batch-header; set one to use job batches`;
    throw new ManagementError(409, "no_batch_header", problem);
  }
  const name = toKey<never>("the name", target.name);
  const key = toKey<never>("fairnessKey", target.fairnessKey ?? "");
  return messages.map((message) => {
    const headers = { [header]: name, ...message.headers };
    requireSame("queue", message.queue, queue);
    requireSame("fairness key", toKey("fairnessKey", message.fairnessKey) || key, key);
    requireSame("batch header", headers[header], name);
    return { ...message, headers, ...(key && { fairnessKey: key }) };
  });
}

/**
 * Sends the jobs in windows, and throws the first error. It returns the number of jobs that are not
 * duplicates, and the duplicates whose originals the broker must check.
 */
export async function sendJobs<T>(
  jobs: Pick<T[], "length" | "slice">,
  send: (window: T[]) => Promise<SentWindow>,
) {
  const own = new Set<string>();
  const others = new Map<string, string>();
  for (let start = 0; start < jobs.length; start += WINDOW_JOBS) {
    const { results, keys } = await send(jobs.slice(start, start + WINDOW_JOBS));
    for (const [index, result] of results.entries()) {
      if (result.status === "rejected") {
        throw withContext(result.reason, "this call has not closed the batch");
      }
      const { id, duplicate } = result.value;
      if (duplicate) others.set(id, toKey<never>("idempotencyKey", keys[index] ?? ""));
      else own.add(id);
    }
  }
  for (const id of others.keys()) if (own.has(id)) others.delete(id);
  return { stored: own.size, duplicates: others.size ? Object.fromEntries(others) : undefined };
}

/** Closes a batch, unless it lacks some of the `stored` jobs. */
export async function closeIfComplete(
  stored: number,
  read: () => Promise<JobBatch>,
  close: () => Promise<JobBatch>,
): Promise<JobBatch> {
  try {
    if (stored > 0) requireComplete(await read(), stored);
    return await close();
  } catch (error) {
    throw withContext(error, "the jobs were stored, but closing their batch failed");
  }
}

function requireComplete({ total }: { total: number }, stored: number): void {
  if (total >= stored) return;
  const problem = `the batch has only ${total} of ${stored} new jobs`;
  const advice = "if it was cancelled during this call, cancel it again";
  throw new ManagementError(409, "batch_incomplete", `${problem}; ${advice}`);
}

function requireSame(what: string, found: unknown, wanted: string): void {
  if (found === wanted) return;
  throw new TypeError(`a job's ${what} is "${found}"; it must match the batch's "${wanted}"`);
}
