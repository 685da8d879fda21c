// How many attempts of a queue fail: at present, and over time.

import type { Schemas } from "../../api/client";
import { type Axis, Chart, type Series, type Timeline } from "../../components/Chart";
import { Card } from "../../components/layout";
import { Stat, type Tone } from "../../components/values";
import * as format from "../../format";
import { RECENT_MS, riseOf, totalText } from "./history";

type Sample = Schemas["QueueHistorySample"];

/** A few failures are normal. */
const WARNING_SHARE = 0.1;
const CRITICAL_SHARE = 0.5;

const failed = (it: Sample) => it.failures;
/** Both counts must cover the same samples. */
const completed = (it: Sample) => (it.failures && it.outcomes?.completed) ?? null;

const attempts = (label: string, color: string, count: typeof failed): Series<Sample> => ({
  label,
  color,
  value: (it) => count(it)?.rate,
  summary: (samples) => totalText(samples, count),
});

const ATTEMPTS = [attempts("Failed", "rose", failed), attempts("Completed", "green", completed)];
/** In a queue with few jobs, an outage has a low rate. */
const AXIS: Axis = { top: 0.4, tick: format.compact };

export function FailureChart(timeline: Timeline<Sample>) {
  return (
    <Card title="Failures" aside="attempts per second">
      <Chart
        label="Failures over time"
        series={ATTEMPTS}
        axis={AXIS}
        {...timeline}
        unit={format.rate}
        stacked
      />
    </Card>
  );
}

export function FailureStat({ samples }: { samples: Sample[] }) {
  const last = samples.at(-1);
  const recent = samples.filter((it) => it.failures && it.at_ms >= (last?.at_ms ?? 0) - RECENT_MS);
  const spanMs = (recent.at(-1)?.at_ms ?? 0) - (recent[0]?.at_ms ?? 0);
  const failures = riseOf(recent, failed) ?? 0;
  const all = failures + (riseOf(recent, completed) ?? 0);
  const span = spanMs > RECENT_MS * 0.9 ? "about 5 min" : format.duration(spanMs);
  const notes = [
    spanMs > 0 ? `${format.count(failures)} of ${format.count(all)} in ${span}` : "not counted yet",
    last?.retrying && `${format.count(last.retrying)} retrying`,
  ];
  return (
    <Stat
      label="Recent failures"
      value={all > 0 ? format.percent(failures / all) : "–"}
      tone={all > 0 ? toneOf(failures / all) : undefined}
    >
      {notes.filter(Boolean).join(" · ")}
    </Stat>
  );
}

function toneOf(share: number): Tone | undefined {
  if (share >= CRITICAL_SHARE) return "critical";
  return share >= WARNING_SHARE ? "warning" : undefined;
}
