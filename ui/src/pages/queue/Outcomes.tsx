// Where the messages of a queue went: recently as a chart, and over the queue's life by reason.

import type { Schemas } from "../../api/client";
import { Chart, type Series, type Timeline } from "../../components/Chart";
import { Card } from "../../components/layout";
import { Facts } from "../../components/values";
import * as format from "../../format";
import { totalText } from "./history";

type Sample = Schemas["QueueHistorySample"];

const outcome = (label: string, color: string, key: keyof Schemas["Outcomes"]): Series<Sample> => ({
  label,
  color,
  value: (it) => it.outcomes?.[key].rate,
  summary: (samples) => totalText(samples, (it) => it.outcomes?.[key]),
});

const OUTCOMES = [
  outcome("Completed", "green", "completed"),
  outcome("Dead-lettered", "amber", "dead_lettered"),
  outcome("Dropped", "rose", "dropped"),
  outcome("Removed", "grey", "removed"),
  outcome("Refused", "violet", "refused"),
];

export function OutcomeChart(timeline: Timeline<Sample>) {
  const known = timeline.samples.filter((it) => it.outcomes);
  const spanMs = (known.at(-1)?.at_ms ?? 0) - (known[0]?.at_ms ?? 0);
  const aside = spanMs > 0 && `totals of the last ${format.duration(spanMs)}`;
  return (
    <Card title="Where jobs went" aside={aside}>
      <Chart
        label="Outcomes over time"
        series={OUTCOMES}
        {...timeline}
        unit={format.rate}
        stacked
      />
    </Card>
  );
}

/** Each label starts with the outcome of the chart that includes the reason. */
const REASONS: Record<string, string> = {
  acknowledged: "Completed: acknowledged",
  delivered_no_ack: "Completed: delivered without acknowledgement",
  dead_lettered_rejected: "Dead-lettered: rejected or out of attempts",
  dead_lettered_expired: "Dead-lettered: expired",
  dead_lettered_overflow: "Dead-lettered: the queue was full",
  dead_lettered_delivery_limit: "Dead-lettered: delivery limit",
  dropped_rejected: "Dropped: rejected or out of attempts",
  dropped_expired: "Dropped: expired",
  dropped_overflow: "Dropped: the queue was full",
  dropped_delivery_limit: "Dropped: delivery limit",
  dead_letter_dropped: "Dropped: no queue took the dead letter",
  not_recovered: "Dropped: not recovered after a restart",
  purged: "Removed: purged",
  cancelled: "Removed: cancelled",
  redriven: "Removed: redriven",
  replaced: "Removed: replaced by a later job",
  late_duplicate: "Removed: duplicate",
};

export function Ledger({
  of: { arrived, departed, refused, duplicates },
}: {
  of: Schemas["Ledger"];
}) {
  const reasons = [...new Set([...Object.keys(REASONS), ...Object.keys(departed)])];
  const counts: [string, number | undefined][] = [
    ...reasons.map((it): [string, number | undefined] => [
      REASONS[it] ?? `Removed: ${format.words(it)}`,
      departed[it],
    ]),
    ["Refused publishes", refused],
    ["Duplicate publishes, not stored", duplicates],
  ];
  const rows = counts.map(([label, it]): [string, string] => [label, it ? format.count(it) : ""]);
  return (
    <Card title="Ledger" aside="over the queue's life">
      <div class="ledger">
        <Facts rows={[["Arrived", format.count(arrived)], ...rows]} />
      </div>
    </Card>
  );
}
