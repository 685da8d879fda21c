// A queue's charts, tenants and consumers.

import { useEffect, useState } from "preact/hooks";
import type { QueueInfo } from "../../api/objects";
import { Chart } from "../../components/Chart";
import { Card } from "../../components/layout";
import * as format from "../../format";
import { type Depths, RATES, type Rates, STATES } from "../states";
import { Consumers } from "./Consumers";
import { Tenants } from "./Tenants";

type Sample = Depths & Rates;

const HISTORY_MS = 5 * 60_000;

/** The broker keeps no history per queue, so the page collects its own. */
export function useSamples(queue?: QueueInfo): Sample[] {
  const [samples, setSamples] = useState<Sample[]>([]);
  useEffect(() => {
    if (!queue) return;
    const stats = queue.message_stats;
    const sample = {
      at_ms: Date.now(),
      ready: queue.messages_ready,
      inFlight: queue.messages_unacknowledged,
      delayed: queue.messages_delayed,
      throttled: queue.messages_throttled,
      behind: queue.messages_behind,
      parked: queue.messages_parked,
      publish: stats.publish_details?.rate ?? 0,
      deliver: stats.deliver_get_details?.rate ?? 0,
      ack: stats.ack_details?.rate ?? 0,
    };
    setSamples((old) => [...old.filter((it) => it.at_ms > sample.at_ms - HISTORY_MS), sample]);
  }, [queue]);
  return samples;
}

export function Activity(props: { queue: QueueInfo; samples: Sample[]; mayInspect: boolean }) {
  const { queue, samples } = props;
  const age = queue.oldest_message_age_ms;
  const size = `${format.plural(queue.messages, "message")} · ${format.bytes(queue.message_bytes)}`;
  return (
    <>
      <div class="columns">
        <Card title="Where messages are" aside={size}>
          <Chart
            label="Depths over time"
            series={STATES}
            samples={samples}
            unit={format.count}
            stacked
          />
        </Card>
        <Card title="Message rates" aside={age != null && `oldest ready: ${format.duration(age)}`}>
          <Chart label="Rates over time" series={RATES} samples={samples} unit={format.rate} />
        </Card>
      </div>
      {props.mayInspect && <Tenants queue={queue} />}
      <Consumers queue={queue} />
    </>
  );
}
