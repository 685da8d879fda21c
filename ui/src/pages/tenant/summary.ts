import type { Schemas } from "../../api/client";
import { sum } from "./controls";
import { jobsOf } from "./jobs";

export type Summary = ReturnType<typeof summaryOf>;

/** What the statistics and the controls say about one fairness key. Either may lack the key. */
export function summaryOf(key: string, stats: Schemas["Stats"], controls?: Schemas["Controls"]) {
  // The statistics have an entry for each priority.
  const entries = stats.fairness_keys.filter((it) => it.key === key);
  const control = controls?.fairness_keys.find((it) => it.key === key);
  const ready = sum(entries.map((it) => it.pending));
  const jobs = jobsOf(stats, key);
  const inFlight = control?.in_flight ?? 0;
  return {
    key,
    backlog: control?.waiting ?? Math.max((jobs?.messages ?? 0) - inFlight, ready),
    inFlight,
    jobs,
    longestWaitMs: entries[0]?.longest_wait_ms,
    limit: control?.max_in_flight ?? controls?.max_in_flight_per_key,
    weight: control?.weight ?? entries[0]?.weight,
    deliveryShare: entries[0]?.share ?? 0,
    receivedShare: entries[0]?.received_share,
    dueShare: entries[0]?.due_share ?? (control?.pause || control?.cooldown ? 0 : undefined),
    sharesTime: stats.fairness === "time",
    sharesCost: stats.fairness === "cost",
    /** A queue with many busy keys does not count the deliveries of all. */
    isCounted: !entries[0] || entries[0].received_share != null || entries[0].delivered > 0,
    deliveryRate: entries[0]?.delivery_rate ?? 0,
    control,
  };
}
