// Reads the reports of tracked jobs (docs/reference/reports.md).

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";

export type Report = Schemas["JobReport"];

const PATH = "/api/tanda/vhosts/{vhost}/reports/{handle}";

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
