// Runs redrives and removals, which the broker carries out in the background.

import { type Schemas, send } from "../../api/client";
import type { QueueId } from "./Queue";

export type Job = Schemas["Job"] | Schemas["Removal"];
export type JobKind = typeof REDRIVE | typeof REMOVAL;
export type Filter = {
  id?: string;
  fairness_key?: string;
  header?: string[];
  reason?: string;
  error?: string;
  dead_letters?: boolean;
  origin?: string;
};

export const REDRIVE = {
  all: "/api/tanda/vhosts/{vhost}/queues/{name}/redrives",
  one: "/api/tanda/vhosts/{vhost}/queues/{name}/redrives/{id}",
  noun: "redrive",
  planned: "would move",
  done: "moved",
} as const;
export const REMOVAL = {
  all: "/api/tanda/vhosts/{vhost}/queues/{name}/removals",
  one: "/api/tanda/vhosts/{vhost}/queues/{name}/removals/{id}",
  noun: "removal",
  planned: "would be removed",
  done: "removed",
} as const;

const POLL_MS = 150;

export const kindOf = (job: Job) => ("moved" in job ? REDRIVE : REMOVAL);
export const countOf = (job: Job) => ("moved" in job ? job.moved : job.removed);

/** Waits until the job ends or `signal` aborts. An abort cancels only a dry run. */
export async function runJob(
  kind: JobKind,
  queue: QueueId,
  body: {
    filter: Filter;
    count?: number;
    before?: string | null;
    dry_run?: boolean;
    forget_key?: boolean;
  },
  signal?: AbortSignal,
): Promise<Job> {
  let job: Job = await send("post", kind.all, queue, { body });
  const params = { ...queue, id: job.id };
  while (job.state === "running") {
    if (signal?.aborted) return job.dry_run ? send("delete", kind.one, params) : job;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    job = await send("get", kind.one, params);
  }
  if (job.error) throw new Error(`The ${kind.noun} failed: ${job.error}`);
  return job;
}
