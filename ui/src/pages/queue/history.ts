// A queue's last hour: the broker's samples, continued by the values that the page polls.

import { useEffect, useMemo, useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { isRunning, type QueueInfo } from "../../api/objects";
import { useApi } from "../../api/polling";
import type { Depths, Rates } from "../states";

type Details = Partial<Schemas["Samples"]> | null | undefined;

const AGE_SECONDS = 3600;
const STEP_SECONDS = 10;
const RELOAD_MS = 60_000;
const QUERY = {
  lengths_age: AGE_SECONDS,
  lengths_incr: STEP_SECONDS,
  msg_rates_age: AGE_SECONDS,
  msg_rates_incr: STEP_SECONDS,
};

export function useHistory(queue: QueueInfo): { depths: Depths[]; rates: Rates[] } {
  const { data } = useApi("/api/queues/{vhost}/{name}", queue, {
    query: QUERY,
    everyMs: RELOAD_MS,
  });
  const stored = useMemo(() => (isRunning(data) ? storedOf(data) : undefined), [data]);
  const [polled, setPolled] = useState<(Depths & Rates)[]>([]);
  useEffect(() => {
    const sample = presentOf(queue);
    setPolled((old) => [...old.filter((it) => it.at_ms > sample.at_ms - 2 * RELOAD_MS), sample]);
  }, [queue]);
  const continued = <T extends { at_ms: number }>(samples: T[] = []) => [
    ...samples,
    ...polled.filter((it) => it.at_ms > (samples.at(-1)?.at_ms ?? 0)),
  ];
  return { depths: continued(stored?.depths), rates: continued(stored?.rates) };
}

function presentOf(queue: QueueInfo): Depths & Rates {
  const stats = queue.message_stats;
  return {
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
}

/** All lengths have samples at the same times, and so have all counters. */
function storedOf(queue: QueueInfo): { depths: Depths[]; rates: Rates[] } {
  const stats = queue.message_stats;
  const timesOf = (it: Details) => it?.samples?.map((sample) => sample.timestamp) ?? [];
  const value = (it: Details, index: number) => it?.samples?.[index]?.sample ?? 0;
  const rate = (it: Details, index: number) =>
    (value(it, index) - value(it, index + 1)) / STEP_SECONDS;
  const times = timesOf(queue.messages_details);
  // The first length is the present one, and the browser's clock may differ from the broker's.
  const skewMs = Date.now() - (times[0] ?? 0);
  const depths = times.map((at, index) => ({
    at_ms: at + skewMs,
    ready: value(queue.messages_ready_details, index),
    inFlight: value(queue.messages_unacknowledged_details, index),
    delayed: value(queue.messages_delayed_details, index),
    throttled: value(queue.messages_throttled_details, index),
    behind: value(queue.messages_behind_details, index),
    parked: value(queue.messages_parked_details, index),
  }));
  const rates = timesOf(stats.publish_details).flatMap((at, index, all) => {
    if (all[index + 1] !== at - STEP_SECONDS * 1000) return [];
    return {
      at_ms: at + skewMs,
      publish: rate(stats.publish_details, index),
      deliver: rate(stats.deliver_get_details, index),
      ack: rate(stats.ack_details, index),
    };
  });
  return { depths: depths.reverse(), rates: rates.reverse() };
}
