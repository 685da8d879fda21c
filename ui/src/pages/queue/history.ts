// A queue's history. Only its recent part is reloaded often.

import { useMemo } from "preact/hooks";
import { useApi } from "../../api/polling";
import * as format from "../../format";
import { joined } from "../period";
import type { QueueId } from "./Queue";

const PATH = "/api/tanda/vhosts/{vhost}/queues/{name}/history";
const STEPS = 360;
/** The samples of this time have a fine resolution, whichever period is selected. */
export const RECENT_MS = 5 * 60_000;
const RECENT = { query: { age: RECENT_MS / 1000, step: 5 } };

/** `age` is in seconds. */
export function useHistory(queue: QueueId, age: number) {
  const step = age / STEPS;
  const all = useApi(PATH, queue, { query: { age, step }, everyMs: 60_000 }).data;
  const recent = useApi(PATH, queue, RECENT).data;
  const samples = useMemo(() => joined(all?.samples, recent?.samples), [all, recent]);
  return { samples, ledger: (recent ?? all)?.ledger, stepMs: step * 1000 };
}

type Counter<T> = (it: T) => { total: number } | null | undefined;

/** By how much a total has risen over the samples; unknown unless two of them have it. */
export function riseOf<T>(samples: T[], count: Counter<T>): number | undefined {
  const totals = samples.flatMap((it) => count(it)?.total ?? []);
  if (totals.length < 2) return undefined;
  // The recent samples may come from a node whose totals began later.
  return totals.reduce((sum, it, at) => sum + Math.max(it - (totals[at - 1] ?? it), 0), 0);
}

export function totalText<T>(samples: T[], count: Counter<T>): string {
  const rise = riseOf(samples, count);
  return rise === undefined ? "not counted yet" : `${format.count(rise)} total`;
}
