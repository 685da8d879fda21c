// Reads the reports of tracked jobs (docs/reference/reports.md).

import { ApiError, type Schemas, send } from "../../api/client";
import { useApi } from "../../api/polling";
import { hrefWith } from "../../state/route";
import type { QueueId } from "../queue/Queue";

export type Report = Schemas["JobReport"];

const PATH = "/api/tanda/vhosts/{vhost}/reports/{handle}";

export function handleOf(queue: string, key: string): string {
  return `${new TextEncoder().encode(queue).length}:${queue}:${key}`;
}

function queueOf(handle: string): string {
  const [, length, rest] = /^(\d+):(.*)/s.exec(handle) ?? [];
  return new TextDecoder().decode(new TextEncoder().encode(rest).slice(0, Number(length)));
}

/** The address of a job's page. The broker cannot tell the handle of a job that has left. */
export function reportHref(vhost: string, handle: string, id: string): string {
  return hrefWith(["queues", vhost, queueOf(handle), "messages", id], { handle });
}

/** The address of the job that has `text` as its handle, or as its report's key in `queue`. */
export async function findReport({ vhost, name }: QueueId, text: string) {
  for (const handle of [handleOf(name, text), text]) {
    try {
      const { id } = await send("get", PATH, { vhost, handle });
      if (id) return reportHref(vhost, handle, id);
    } catch (error) {
      // The text is no handle, or the cluster is not finalized.
      if (!(error instanceof ApiError && [400, 409].includes(error.status))) throw error;
    }
  }
}

/** Polls the report of the job `id`, which loses it to a later job with the same key. */
export function useReport(vhost: string, handle: string | undefined, id: string) {
  const { data, error } = useApi(PATH, handle ? { vhost, handle } : null, { parse: parseReport });
  // The cluster is not finalized, or the account may read only the dead-letter queue.
  const isRefused = error?.status === 409 || error?.status === 403;
  return {
    report: data?.id === id ? data : undefined,
    error: isRefused ? undefined : error,
    isLoading: Boolean(handle) && !data && !error,
  };
}

/** `JSON.stringify` writes the numbers in `progress` and `result` with all their digits. */
function parseReport(text: string): Report {
  const { progress, result } = JSON.parse(text, (_, value, { source }) =>
    typeof value === "number" && source ? JSON.rawJSON(source) : value,
  );
  return { ...JSON.parse(text), progress, result };
}

/** The other parts continue after one has failed. */
export function isUnfinished({ state, parts }: Report): boolean {
  return state === "waiting" || state === "running" || (state === "failed" && !!parts?.pending);
}
