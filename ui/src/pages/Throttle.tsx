import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Card, Page } from "../components/layout";
import { QueueLink } from "../components/links";
import { Empty, Loaded } from "../components/status";
import { type Column, Table } from "../components/Table";
import { Badge, Bar, Count, Stat } from "../components/values";
import * as format from "../format";
import { hrefWith } from "../state/route";
import { keyText, limitText } from "./Throttles";

export function Throttle({ vhost, name }: { vhost?: string; name: string }) {
  const state = useApi("/api/tanda/throttles/{name}", { name }, { query: { vhost } });
  const throttle = state.data?.throttle;
  const each = throttle?.key.length ? ` for each value of ${keyText(throttle.key)}` : "";
  const subtitle = throttle && `At most ${throttle.limits.map(limitText).join(" and ")}${each}.`;
  return (
    <Page title={name} parent={["Throttles", "throttles"]} subtitle={subtitle}>
      <Loaded from={state}>
        {(data) => (
          <>
            <div class="card stats">
              <Stat label="Waiting messages" value={format.count(data.waiting)} />
              <Stat label="Active buckets" value={format.count(data.active_buckets)} />
              <Stat label="Buckets at their limit" value={format.count(data.buckets_at_limit)} />
              <Stat label="Queues" value={format.count(data.queue_count)} />
            </div>
            <Buckets state={data} />
            <Card title="Applies to">
              <div class="badges">
                {data.queues.map((queue, index) => (
                  <Badge key={index}>
                    <AffectedQueue vhost={data.throttle.vhost} name={queue} />
                  </Badge>
                ))}
              </div>
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** A broker-wide throttle does not name the virtual hosts of its queues, so the link searches. */
function AffectedQueue({ vhost, name }: { vhost: string | null; name: string }) {
  return vhost ? (
    <QueueLink vhost={vhost} name={name} />
  ) : (
    <a href={hrefWith(["queues"], { name })}>{name}</a>
  );
}

function Buckets({ state }: { state: Schemas["ThrottleState"] }) {
  const usage = state.throttle.limits.map(
    (limit, index): Column<Schemas["Bucket"]> => ({
      label: `Usage (${limitText(limit)})`,
      cell: ({ counted }) => {
        const used = counted[index] ?? 0;
        const fraction = used / limit.max_deliveries;
        return (
          <Bar fraction={fraction} color={fraction < 1 ? "green" : "amber"}>
            {format.count(used)}
          </Bar>
        );
      },
    }),
  );
  return (
    <Card title="Buckets" aside="most waiting messages first" flush>
      <Table
        rows={state.buckets}
        rowKey={(it) => JSON.stringify([it.shared, it.values])}
        columns={[
          {
            label: "Bucket",
            cell: (it) => (
              <span class="name">
                {it.shared ? "messages without the key" : it.values.join(", ") || "all messages"}
              </span>
            ),
          },
          ...usage,
          { label: "Waiting", numeric: true, cell: (it) => <Count value={it.waiting} /> },
          {
            label: "Next delivery",
            numeric: true,
            minor: true,
            cell: ({ next_capacity_at_ms: at }) =>
              at && at > Date.now() ? `in ${format.duration(at - Date.now())}` : "now",
          },
        ]}
        empty={<Empty icon="throttle" title="No deliveries in the current window" />}
      />
    </Card>
  );
}
