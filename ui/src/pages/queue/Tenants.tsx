// Each fairness key's share of the deliveries beside its share of the backlog.

import { useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Bar } from "../../components/values";
import * as format from "../../format";
import type { QueueId } from "./Queue";

const TOP = 20;

export function Tenants({ queue }: { queue: QueueId }) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/stats";
  const stats = useApi(path, queue, { query: { top: TOP } });
  const keys = stats.data?.fairness_keys ?? [];
  const omitted = stats.data?.fairness_keys_omitted ?? 0;
  const aside = omitted > 0 && `${format.plural(omitted, "smaller tenant")} not shown`;
  return (
    <Card title="Tenants" aside={aside} flush>
      <Loaded from={stats}>
        {({ counts }) => (
          <Table
            rows={keys.some((it) => it.key) ? keys : []}
            rowKey={(it) => it.key}
            columns={[
              {
                label: "Fairness key",
                cell: (it) => <span class={it.key ? "name" : "muted"}>{it.key || "none"}</span>,
              },
              { label: "Weight", minor: true, cell: (it) => it.weight || "–" },
              {
                label: "Backlog",
                cell: (it) => (
                  <Bar fraction={it.pending / counts.depth}>{format.count(it.pending)}</Bar>
                ),
              },
              {
                label: "Share of deliveries",
                cell: (it) => (
                  <Bar fraction={it.share} color="green">
                    {format.percent(it.share)}
                  </Bar>
                ),
              },
              {
                label: "Delivered",
                numeric: true,
                minor: true,
                cell: (it) => format.rate(it.delivery_rate),
              },
            ]}
            empty={
              <Empty icon="user" title="No tenant has messages here">
                Messages with a fairness key, such as the header <code>x-fairness-key</code>, take
                turns, whatever their backlogs.
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
