import type { Schemas } from "../../api/client";
import { itemsOf, type Resource, useApi } from "../../api/polling";
import { Stat } from "../../components/values";
import * as format from "../../format";

/** The interval of every count of messages on the overview, so that they are read together. */
export const TOTALS_MS = 3000;

export function Totals({ overview }: { overview: Schemas["Overview"] }) {
  const { queues, consumers, exchanges, connections } = overview.object_totals;
  const unavailable = overview.object_totals.unavailable_queues;
  return (
    <div class="card stats">
      <Stat
        label={unavailable ? "Jobs, at least" : "Jobs"}
        value={format.count(overview.queue_totals.messages)}
      />
      <Stat label="Published" value={format.rate(overview.message_stats.publish_details?.rate)} />
      {unavailable ? (
        <Stat
          label="Unavailable queues"
          value={`${format.count(unavailable)} of ${format.count(queues)}`}
        />
      ) : (
        <Stat label="Queues" value={format.count(queues)} />
      )}
      <Stat label="Exchanges" value={format.count(exchanges)} />
      <Stat label="Consumers" value={format.count(consumers)} />
      {connections != null && <Stat label="Connections" value={format.count(connections)} />}
    </div>
  );
}

export function VhostTotals({ vhost }: { vhost: string }) {
  const totals = itemsOf(useApi("/api/vhosts", {}, { everyMs: TOTALS_MS }).data).find(
    (it) => it.name === vhost,
  );
  const options = { query: { page: 1, page_size: 1 }, everyMs: 2 * TOTALS_MS };
  const counts = {
    [totals?.unavailable_queues ? "Jobs, at least" : "Jobs"]: totals?.messages,
    "In flight": totals?.messages_unacknowledged,
    Queues: lengthOf(useApi("/api/queues/{vhost}", { vhost }, options)),
    Exchanges: lengthOf(useApi("/api/exchanges/{vhost}", { vhost }, options)),
    Consumers: lengthOf(useApi("/api/consumers/{vhost}", { vhost }, options)),
    Connections: lengthOf(useApi("/api/vhosts/{name}/connections", { name: vhost }, options)),
  };
  return (
    <div class="card stats">
      {Object.entries(counts).map(([label, value]) => (
        <Stat key={label} label={label} value={value === undefined ? "–" : format.count(value)} />
      ))}
    </div>
  );
}

function lengthOf({ data }: Resource<unknown[] | { filtered_count: number }>) {
  return Array.isArray(data) ? data.length : data?.filtered_count;
}
