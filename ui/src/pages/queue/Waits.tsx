// How long the jobs of a queue have waited for their first delivery, over time.

import type { Schemas } from "../../api/client";
import { type Axis, Chart, type Series, type Timeline } from "../../components/Chart";
import { Card } from "../../components/layout";
import * as format from "../../format";

type Sample = Schemas["QueueHistorySample"];

const WAITS: Series<Sample>[] = [
  {
    label: "Mean wait of started jobs",
    color: "blue",
    sparse: true,
    value: (it) => it.mean_wait_ms,
    summary: (samples) => {
      const means = samples.flatMap((it) => it.mean_wait_ms ?? []);
      if (samples.length < 2) return "not counted yet";
      return means.length > 0 ? `up to ${format.duration(Math.max(...means))}` : "no job started";
    },
  },
];

const AXIS: Axis = {
  top: 100,
  tick(ms) {
    if (ms < 1000) return `${ms} ms`;
    if (ms < 600_000) return `${format.compact(ms / 1000)} s`;
    if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
    return `${format.compact(ms / 3_600_000)} h`;
  },
};

/** A job that has not started is in no mean, so the card also has the oldest one. */
export function WaitChart({
  oldestMs,
  ...timeline
}: Timeline<Sample> & { oldestMs?: number | null }) {
  return (
    <Card title="Waits" aside={oldestMs != null && `oldest waiting: ${format.duration(oldestMs)}`}>
      <Chart
        label="Waits over time"
        series={WAITS}
        axis={AXIS}
        {...timeline}
        unit={format.duration}
      />
    </Card>
  );
}
