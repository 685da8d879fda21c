// The running jobs of a queue, for the pages that show single jobs.

import { useApi } from "../../api/polling";
import type { QueueId } from "../queue/Queue";

/** Returns a lookup by ID, which knows the 1,000 oldest jobs if `isNeeded`. */
export function useRunning(queue: QueueId, isNeeded: boolean, everyMs: number) {
  const query = { vhost: queue.vhost, queue: queue.name, limit: 1000 };
  const params = isNeeded ? {} : null;
  const { data } = useApi("/api/tanda/running", params, { query, everyMs });
  return (id: string) => (isNeeded ? data?.jobs.find((it) => it.id === id) : undefined);
}
