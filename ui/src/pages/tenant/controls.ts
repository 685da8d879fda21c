// A queue's pauses and limits, and each tenant's share of worker time.

import { useEffect, useState } from "preact/hooks";
import type { Query, Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import type { QueueId } from "../queue/Queue";

export const WINDOW_MS = 60_000;

/** Short jobs are rarely in flight at a response, and a few leases would give any share. */
const LEASES_MIN = 10;
const SAMPLES_MIN = 3;

type Sample = { at_ms: number; leases: Map<string, number>; total: number };

/** `queue` is null to send no request. */
export function useControls(queue: QueueId | null, query?: Query) {
  return useApi("/api/tanda/vhosts/{vhost}/queues/{name}/controls", queue, { query });
}

/**
 * A lease occupies a worker, so a key's average share of the leases is its share of the time.
 * The share is NaN while it is unknown.
 */
export function useWorkerShares(controls?: Schemas["Controls"]): (key: string) => number {
  const [samples, setSamples] = useState<Sample[]>([]);
  useEffect(() => {
    if (!controls) return;
    const leases = new Map(controls.fairness_keys.map((it) => [it.key, it.in_flight]));
    const sample = { at_ms: Date.now(), leases, total: sum([...leases.values()]) };
    setSamples((old) => [...old.filter((it) => it.at_ms > sample.at_ms - WINDOW_MS), sample]);
  }, [controls]);
  const total = sum(samples.map((it) => it.total));
  const isKnown = total >= LEASES_MIN && samples.filter((it) => it.total > 0).length >= SAMPLES_MIN;
  return (key) => (isKnown ? sum(samples.map((it) => it.leases.get(key) ?? 0)) / total : NaN);
}

export const sum = (values: number[]) => values.reduce((total, it) => total + it, 0);
