import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Card, Page } from "../components/layout";
import { QueueLink } from "../components/links";
import { Empty, Loaded } from "../components/status";
import { type Column, Table } from "../components/Table";
import { Badge, Bar, Count, Stat } from "../components/values";
import * as format from "../format";
import { hrefWith, useFilters } from "../state/route";
import { account } from "../state/session";
import { OverrideTable, SetOverride } from "./ThrottleOverrides";
import { keyText, limitText } from "./Throttles";

export function Throttle({ vhost, name }: { vhost?: string; name: string }) {
  const variant = useFilters();
  const query = { vhost, key: variant.key, counts: variant.counts };
  const state = useApi("/api/tanda/throttles/{name}", { name }, { query });
  const throttle = state.data?.throttle;
  const key = keyText(throttle?.key ?? []);
  const each = key && ` for each ${key === "tenant" ? "" : "value of "}${key}`;
  const most = throttle?.counts === "cost" ? "A total cost of at most" : "At most";
  const subtitle = throttle && `${most} ${throttle.limits.map(limitText).join(" and ")}${each}.`;
  return (
    <Page title={name} parent={["Throttles", "throttles"]} subtitle={subtitle}>
      <Loaded from={state}>
        {(data) => (
          <>
            <div class="card stats">
              <Stat label="Waiting jobs" value={format.count(data.waiting)} />
              <Stat label="Active buckets" value={format.count(data.active_buckets)} />
              <Stat label="Buckets at their limit" value={format.count(data.buckets_at_limit)} />
              <Stat label="Queues" value={format.count(data.queue_count)} />
            </div>
            <Buckets state={data} />
            <Overrides state={data} />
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

function Overrides({ state }: { state: Schemas["ThrottleState"] }) {
  const { throttle, overrides = [], override_count: count = 0 } = state;
  const aside = (
    <>
      {count > overrides.length && `the first ${overrides.length} of ${format.count(count)}`}
      {account().can_set_policies && throttle.vhost && <SetOverride throttle={throttle} />}
    </>
  );
  return (
    <Card title="Overrides" aside={aside} flush>
      <OverrideTable rows={overrides} />
    </Card>
  );
}

function Buckets({ state }: { state: Schemas["ThrottleState"] }) {
  const usage: Column<Schemas["Bucket"]> = {
    label: "Usage",
    cell: ({ counted, effective_limits: effective }) => {
      const declared = state.throttle.limits.map((it, at) => ({
        ...it,
        counted: counted[at] ?? 0,
      }));
      return (effective ?? declared).map((limit, index) => {
        const fraction = limit.counted / limit.max_deliveries;
        return (
          <Bar key={index} fraction={fraction} color={fraction < 1 ? "green" : "amber"}>
            {format.count(limit.counted)} of {limitText(limit)}
          </Bar>
        );
      });
    },
  };
  return (
    <Card title="Buckets" aside="most waiting jobs first" flush>
      <Table
        rows={state.buckets}
        rowKey={(it) => JSON.stringify([it.shared, it.values])}
        columns={[
          {
            label: "Bucket",
            cell: (it) => (
              <span class="name">
                {it.shared ? "jobs without the key" : it.values.join(", ") || "all jobs"}
              </span>
            ),
          },
          usage,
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
