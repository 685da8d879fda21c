// Prepares and checks the jobs of `sendJobBatch`.

import { withContext } from "../core/errors.js";
import { toKey } from "../fila/message.js";
import type { Key, MessageInput, Sent } from "../fila/model.js";
import { ManagementError } from "./errors.js";
import type { JobBatch } from "./model.js";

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
 * Returns the number of jobs that are not duplicates, and the duplicates whose originals the broker
 * must check. It throws the first error. `keys` has each job's idempotency key.
 */
export function tally(results: PromiseSettledResult<Sent>[], keys: (Key | undefined)[]) {
  const sent = results.map((result) => {
    if (result.status === "fulfilled") return result.value;
    throw withContext(result.reason, "this call has not closed the batch");
  });
  const own = new Set(sent.filter((it) => !it.duplicate).map((it) => it.id));
  const others = sent.flatMap(({ id }, index): [string, string][] =>
    own.has(id) ? [] : [[id, toKey<never>("idempotencyKey", keys[index] ?? "")]],
  );
  return { stored: own.size, duplicates: others.length ? Object.fromEntries(others) : undefined };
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
