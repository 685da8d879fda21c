import { isRunning, type ListedQueue, type QueueInfo } from "../../api/objects";
import { Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { Empty } from "../../components/status";
import type { Column } from "../../components/Table";
import { Badge, Count, Link, Rate } from "../../components/values";
import * as format from "../../format";
import { href } from "../../state/route";
import { scoped, useVhostColumn } from "../scope";
import { CreateQueue } from "./CreateQueue";

const counted = (label: string, field: keyof QueueInfo, minor = true): Column<QueueInfo> => ({
  label,
  sort: field,
  numeric: true,
  minor,
  cell: (it) => <Count value={Number(it[field])} />,
});

const rated = (
  label: string,
  field: "publish_details" | "deliver_get_details",
): Column<QueueInfo> => ({
  label,
  sort: `message_stats.${field}.rate`,
  numeric: true,
  minor: true,
  cell: (it) => <Rate of={it.message_stats[field]} />,
});

const NUMBERS: Column<QueueInfo>[] = [
  counted("Messages", "messages", false),
  counted("Ready", "messages_ready"),
  counted("In flight", "messages_unacknowledged"),
  {
    label: "Oldest",
    sort: "oldest_message_age_ms",
    numeric: true,
    minor: true,
    cell: ({ oldest_message_age_ms: ms }) =>
      ms == null ? <span class="muted">–</span> : format.duration(ms),
  },
  rated("Published", "publish_details"),
  rated("Delivered", "deliver_get_details"),
  counted("Consumers", "consumers"),
];

export const QUEUE_COLUMNS: Column<ListedQueue>[] = [
  {
    label: "Name",
    sort: "name",
    cell: (it) => (
      <>
        <Link to={["queues", it.vhost, it.name]} />
        {it.state === "paused" && (
          <>
            {" "}
            <Badge tone="warning">paused</Badge>
          </>
        )}
        {!isRunning(it) && (
          <>
            {" "}
            <Badge tone="critical">unavailable</Badge>
          </>
        )}
      </>
    ),
  },
  ...NUMBERS.map((column) => ({
    ...column,
    cell: (it: ListedQueue) => (isRunning(it) ? column.cell(it) : <span class="muted">?</span>),
  })),
];

export function Queues() {
  const [name, ...numbers] = QUEUE_COLUMNS;
  return (
    <Page title="Queues" actions={<CreateQueue />}>
      <PagedTable
        {...scoped("/api/queues", "/api/queues/{vhost}")}
        noun="queue"
        columns={[name, useVhostColumn(), ...numbers]}
        rowKey={(it) => href(it.vhost, it.name)}
        empty={<NoQueues />}
      />
    </Page>
  );
}

export function NoQueues() {
  return (
    <Empty icon="queue" title="No queues yet">
      A queue appears when a client declares one. Run <code>tanda demo</code> to see a live
      workload.
    </Empty>
  );
}
