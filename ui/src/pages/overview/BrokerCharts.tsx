// The broker's history. The charts end with the values that the page shows as totals.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { Chart } from "../../components/Chart";
import { Card } from "../../components/layout";
import { Badge } from "../../components/values";
import * as format from "../../format";
import { href } from "../../state/route";
import { DAY, HOUR, joined, PeriodBar, TEN_MINUTES, useAge, useMarks } from "../period";
import { type Depths, RATES, type Rates, STATES } from "../states";
import { TOTALS_MS } from "./Totals";

type Overview = Schemas["Overview"];

const AGES = [TEN_MINUTES, HOUR, DAY];
/** A busy broker can take a sample late. */
const STEP_MS_MIN = 10_000;

export function BrokerCharts({ overview, isScoped }: { overview: Overview; isScoped: boolean }) {
  const history = useApi("/api/tanda/history", {}, { everyMs: TOTALS_MS }).data;
  const age = useAge(AGES);
  const options = { query: { age }, everyMs: 60_000 };
  const older = useApi("/api/tanda/history", age > TEN_MINUTES ? {} : null, options).data;
  const marks = useMarks({ age });
  const stored = joined(older?.samples, history?.samples).map((it) => ({
    ...it,
    in_flight: it.unacknowledged,
  }));
  const last = stored.at(-1);
  // The overview has no time, and the browser's clock may differ from the broker's.
  const now = history && last ? last.at_ms + history.interval_ms / 2 : Date.now();
  const isPaused = Boolean(overview.object_totals.unavailable_queues);
  const samples = isPaused ? stored : [...stored, presentOf(overview, now)];
  const timeline = { samples, marks, stepMs: Math.max(older?.interval_ms ?? 0, STEP_MS_MIN) };
  const aside = isPaused && <Badge tone="warning">paused during the outage</Badge>;
  const scope = isScoped ? " in all virtual hosts" : "";
  return (
    <>
      <PeriodBar ages={AGES} since={stored[0]?.at_ms}>
        <a href={href("events")}>Events</a>
      </PeriodBar>
      <div class="columns">
        <Card title={`Where jobs are${scope}`} aside={aside}>
          <Chart
            label="Depths over time"
            series={STATES}
            {...timeline}
            unit={format.count}
            stacked
            total
          />
        </Card>
        <Card title={`Job rates${scope}`} aside={aside}>
          <Chart label="Rates over time" series={RATES} {...timeline} unit={format.rate} />
        </Card>
      </div>
    </>
  );
}

function presentOf(overview: Overview, at_ms: number): Depths & Rates {
  const { queue_totals: totals, message_stats: stats } = overview;
  return {
    at_ms,
    messages: totals.messages,
    ready: totals.messages_ready,
    in_flight: totals.messages_unacknowledged,
    delayed: totals.messages_delayed,
    throttled: totals.messages_throttled,
    behind: totals.messages_behind,
    parked: totals.messages_parked,
    publish_rate: stats.publish_details?.rate ?? 0,
    deliver_rate: stats.deliver_get_details?.rate ?? 0,
    redeliver_rate: stats.redeliver_details?.rate ?? 0,
    ack_rate: stats.ack_details?.rate ?? 0,
  };
}
