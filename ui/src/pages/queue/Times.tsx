// How long the jobs of a queue wait and run, in all and by type.

import type { ComponentChildren } from "preact";
import type { Schemas } from "../../api/client";
import { Card } from "../../components/layout";
import { queueHref } from "../../components/links";
import { Table } from "../../components/Table";
import { Count, Stat } from "../../components/values";
import * as format from "../../format";
import type { QueueId } from "./Queue";

type Times = Schemas["QueueTimes"];
type Period = keyof Schemas["RecentPercentiles"];

const SERIES = [
  ["Wait of quiet tenants", "quiet_wait"],
  ["Wait of other jobs", "backlogged_wait"],
  ["Run time", "run"],
] as const;

/** It has its full height before `times` arrives, so that nothing below it moves. */
export function TimeStats(props: { times?: Times; period: Period; first: ComponentChildren }) {
  const { times, period } = props;
  return (
    <section class="card" aria-label="Times">
      <div class="stats times">
        {props.first}
        {SERIES.map(([label, field]) => {
          const { p50_ms, p95_ms, count = 0 } = times?.[field][period] ?? {};
          const median = count > 0 ? `median ${format.percentile(p50_ms)} · ` : "";
          return (
            <Stat key={field} label={label} value={format.percentile(p95_ms)}>
              {times ? median + format.plural(count, "job") : "–"}
            </Stat>
          );
        })}
      </div>
      <p class="note">
        The times are 95th percentiles. A quiet tenant has no backlog, pause or limit.{" "}
        {times && format.countedSince(times.since_ms)}
      </p>
    </section>
  );
}

export function JobTypes(props: {
  queue: QueueId;
  times: Times;
  period: Period;
  mayRead: boolean;
}) {
  const { queue, times, period, mayRead } = props;
  if (!times.type_header) {
    return (
      <Card title="Job types">
        <p class="muted">
          To count and time each type of job, name its header in the setting{" "}
          <a href={queueHref(queue, "settings")}>type-header</a>.
        </p>
      </Card>
    );
  }
  const count = (label: string, field: "delivered" | "completed" | "failed") => ({
    label,
    numeric: true,
    minor: field !== "failed",
    cell: (it: Schemas["JobType"]) => <Count value={it[field]} />,
  });
  const time = (label: string, field: "wait" | "run") => ({
    label,
    numeric: true,
    cell: (it: Schemas["JobType"]) => format.percentile(it[field][period].p95_ms),
  });
  return (
    <Card title="Job types" aside={<code>{times.type_header}</code>} flush>
      <Table
        rows={times.types}
        rowKey={(it) => it.name}
        columns={[
          { label: "Type", cell: (it) => <span class="name">{it.name || <em>no type</em>}</span> },
          count("Delivered", "delivered"),
          count("Completed", "completed"),
          count("Failed", "failed"),
          {
            label: "Dead-lettered",
            numeric: true,
            minor: true,
            cell: ({ dead_lettered: value }) =>
              mayRead && value > 0 ? (
                <a href={queueHref(queue, "redrive")}>{format.count(value)}</a>
              ) : (
                <Count value={value} />
              ),
          },
          time("Wait, p95", "wait"),
          time("Run time, p95", "run"),
        ]}
        empty={<p class="card-body muted">The queue has delivered no job yet.</p>}
        note={`${format.countedSince(times.since_ms)} A change of type-header restarts the counts.`}
      />
    </Card>
  );
}
