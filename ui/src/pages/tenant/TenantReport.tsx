// The page of one fairness key in all queues of a virtual host.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { LowerBound } from "../../components/LowerBound";
import { Card, Page } from "../../components/layout";
import { queueHref } from "../../components/links";
import { Empty, Loaded } from "../../components/status";
import { type Column, Table } from "../../components/Table";
import { Badge, Count, Stat } from "../../components/values";
import * as format from "../../format";
import { OverrideTable } from "../ThrottleOverrides";
import { sum } from "./controls";
import { JobSearch } from "./JobSearch";
import { MissingQueues } from "./MissingQueues";
import { QueueDetails } from "./QueueDetails";
import { PausedInVhost, PauseInVhost } from "./VhostPause";
import { Waits } from "./Waits";

type Report = Schemas["Tenant"];
type Row = Schemas["TenantQueue"];

const COUNTS = [
  ["Waiting", "waiting"],
  ["In flight", "in_flight"],
  ["Dead letters", "dead_letters"],
  ["Schedules", "schedules"],
  ["Batches", "batches"],
] as const;
const DETAILS_MAX = 50;

const isUsed = (row: Row) => COUNTS.some(([, field]) => row[field] > 0);

export function TenantReport({ vhost, name }: { vhost: string; name: string }) {
  const path = "/api/tanda/vhosts/{vhost}/tenants/{key}";
  const report = useApi(path, { vhost, key: name }, { everyMs: 4000 });
  return (
    <Page
      title={name}
      parent={["Tenants", "tenants"]}
      subtitle={`Virtual host ${vhost}`}
      actions={report.data?.may_pause && <PauseInVhost report={report.data} />}
    >
      <Loaded from={report}>{(data) => <Contents report={data} />}</Loaded>
    </Page>
  );
}

function Contents({ report }: { report: Report }) {
  const { vhost, key, queues } = report;
  const used = queues.filter(isUsed).sort((a, b) => b.dead_letters - a.dead_letters);
  const total = (field: (typeof COUNTS)[number][1]) => {
    const value = sum(used.map((it) => it[field]));
    const isPartial = report.unavailable_queues.length > 0;
    return isPartial ? <LowerBound value={value} isPartial /> : format.count(value);
  };
  return (
    <>
      <MissingQueues names={report.unavailable_queues} cause="these queues are unavailable" />
      {report.pause && <PausedInVhost pause={report.pause} />}
      <div class="card stats">
        {COUNTS.map(([label, field]) => (
          <Stat key={field} label={label} value={total(field)} />
        ))}
      </div>
      <Waits vhost={vhost} tenant={key} />
      <JobSearch vhost={vhost} tenant={key} />
      {used.slice(0, DETAILS_MAX).map((it) => (
        <QueueDetails key={it.name} report={report} row={it} />
      ))}
      {report.throttle_limits.length > 0 && (
        <Card title="Throttle overrides" flush>
          <OverrideTable rows={report.throttle_limits} hasThrottle />
        </Card>
      )}
      <Card title="Queues" flush>
        <Table
          rows={[...queues.filter(isUsed), ...queues.filter((it) => !isUsed(it))]}
          rowKey={(it) => it.name}
          columns={columnsOf(report)}
          empty={
            <Empty icon="queue" title="Nothing found">
              The queues that you may see have no job, batch, schedule or limit of a tenant with
              exactly this name.
            </Empty>
          }
        />
      </Card>
    </>
  );
}

function columnsOf({ vhost, key }: Report): Column<Row>[] {
  return [
    {
      label: "Queue",
      cell: ({ name }) => (
        <a class="name" href={queueHref({ vhost, name }, "tenants", key)}>
          {name}
        </a>
      ),
    },
    { label: "Controls", cell: (it) => it.controls && <Controls {...it.controls} /> },
    ...COUNTS.map(([label, field]) => ({
      label,
      numeric: true,
      minor: field !== "waiting" && field !== "dead_letters",
      cell: (it: Row) => <Count value={it[field]} />,
    })),
  ];
}

function Controls({ pause, cooldown, max_in_flight: limit, weight }: Schemas["TenantControls"]) {
  return (
    <span class="badges">
      {pause && <Badge tone="warning">paused</Badge>}
      {cooldown && <Badge tone="warning">cooling down</Badge>}
      {limit && <Badge tone="info">limit {format.count(limit)}</Badge>}
      {weight && <Badge>weight {format.count(weight)}</Badge>}
    </span>
  );
}
