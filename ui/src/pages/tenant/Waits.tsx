// The percentiles of a tenant's wait, in one queue or in all.

import { useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { Loaded, Warnings } from "../../components/status";
import { Table } from "../../components/Table";
import { Count } from "../../components/values";
import * as format from "../../format";

const PERIODS = [
  ["Last hour", "last_hour"],
  ["Last day", "last_day"],
] as const;
const PERCENTILES = [
  ["Median", "p50_ms"],
  ["p95", "p95_ms"],
  ["p99", "p99_ms"],
] as const;

export function Waits({ vhost, queue, tenant }: { vhost: string; queue?: string; tenant: string }) {
  const options = { query: { queue, fairness_key: tenant || null }, everyMs: 4000 };
  const list = useApi("/api/tanda/vhosts/{vhost}/tenants", { vhost }, options);
  const wait = list.data?.tenants[0]?.wait;
  const isPartial = list.data?.tenants[0]?.partial_counts;
  const rows = PERIODS.map(([label, field]) => ({ label, ...wait?.[field] }));
  type Row = (typeof rows)[number];
  return (
    <>
      <Warnings texts={list.data?.warnings} />
      <Card title="Wait until the first delivery" flush>
        <Loaded from={list}>
          {({ since_ms }) => (
            <Table
              rows={rows}
              rowKey={(it) => it.label}
              columns={[
                { label: "Period", cell: (it) => it.label },
                {
                  label: "Jobs",
                  numeric: true,
                  minor: true,
                  cell: (it) => (isPartial && !it.count ? "–" : <Count value={it.count} />),
                },
                ...PERCENTILES.map(([label, field]) => ({
                  label,
                  numeric: true,
                  cell: (it: Row) => format.percentile(it[field]),
                })),
              ]}
              empty={null}
              note={format.countedSince(since_ms)}
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}
