// A queue's history. Only its recent part is reloaded often.

import { useMemo } from "preact/hooks";
import { useApi } from "../../api/polling";
import { joined } from "../period";
import type { QueueId } from "./Queue";

const PATH = "/api/tanda/vhosts/{vhost}/queues/{name}/history";
const STEPS = 360;
const RECENT = { query: { age: 120, step: 5 } };

/** `age` is in seconds. */
export function useHistory(queue: QueueId, age: number) {
  const step = age / STEPS;
  const all = useApi(PATH, queue, { query: { age, step }, everyMs: 60_000 }).data;
  const recent = useApi(PATH, queue, RECENT).data;
  const samples = useMemo(() => joined(all?.samples, recent?.samples), [all, recent]);
  return { samples, ledger: (recent ?? all)?.ledger, stepMs: step * 1000 };
}

/** By how much a total has risen over the samples that have it. */
export function riseOf<T>(samples: T[], count: (it: T) => { total: number } | null | undefined) {
  const totals = samples.flatMap((it) => count(it)?.total ?? []);
  return Math.max((totals.at(-1) ?? 0) - (totals[0] ?? 0), 0);
}
