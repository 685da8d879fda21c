import { isRunning, type ListedQueue, type QueueInfo } from "../../api/objects";
import { Page } from "../../components/layout";
import { PolicyLink, QueueLink } from "../../components/links";
import { PagedTable } from "../../components/PagedTable";
import { Empty } from "../../components/status";
import type { Column } from "../../components/Table";
import { Count, Rate } from "../../components/values";
import * as format from "../../format";
import { href, setFilters, useFilters } from "../../state/route";
import { scoped, useVhostColumn } from "../scope";
import { CreateQueue } from "./CreateQueue";
import { QueueState } from "./QueueState";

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
  counted("Jobs", "messages", false),
  counted("Ready", "messages_ready"),
  counted("In flight", "messages_unacknowledged"),
  { label: "Other", numeric: true, minor: true, cell: (it) => <OtherMessages queue={it} /> },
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
        <QueueLink vhost={it.vhost} name={it.name} />
        {isRunning(it) && <Related queue={it} />}
      </>
    ),
  },
  { label: "State", sort: "attention", descending: true, cell: (it) => <QueueState queue={it} /> },
  ...NUMBERS.map((column) => ({
    ...column,
    cell: (it: ListedQueue) => (isRunning(it) ? column.cell(it) : <span class="muted">?</span>),
  })),
];

export function Queues() {
  const [name, ...numbers] = QUEUE_COLUMNS;
  const filters = useFilters();
  const showsAll = Boolean(filters.dlq);
  const toggle = (
    <label class="checkbox">
      <input
        type="checkbox"
        checked={showsAll}
        onChange={() => setFilters({ dlq: showsAll ? "" : "all", page: "" })}
      />
      Show empty dead-letter queues
    </label>
  );
  return (
    <Page title="Queues" actions={<CreateQueue />}>
      <PagedTable
        {...scoped("/api/queues", "/api/queues/{vhost}")}
        noun="queue"
        query={{ fold_dead_letters: !showsAll && !filters.name?.includes("dlq") }}
        toolbar={toggle}
        columns={[name, useVhostColumn(), ...numbers]}
        rowKey={(it) => href(it.vhost, it.name)}
        empty={<NoQueues />}
      />
    </Page>
  );
}

function Related({ queue }: { queue: QueueInfo }) {
  const { vhost, policy, dead_letter_queue: dead } = queue;
  return (
    <div class="related muted small">
      {dead && (
        <QueueLink vhost={vhost} name={dead.name}>
          {format.plural(dead.messages, "dead letter")}
        </QueueLink>
      )}
      {policy && (
        <span>
          policy <PolicyLink vhost={vhost} name={policy} />
        </span>
      )}
    </div>
  );
}

/** The messages that are neither ready nor in flight, so that a row adds up. */
function OtherMessages({ queue }: { queue: QueueInfo }) {
  const { messages_delayed: delayed, messages_retrying: retrying } = queue;
  const states: Record<string, number> = {
    ...(retrying == null
      ? { "retrying or delayed": delayed }
      : { retrying, delayed: delayed - retrying }),
    throttled: queue.messages_throttled,
    "waiting for order": queue.messages_behind,
    parked: queue.messages_parked,
  };
  const total = queue.messages - queue.messages_ready - queue.messages_unacknowledged;
  const rest = Object.values(states).reduce((left, it) => left - it, total);
  const parts = Object.entries({ ...states, "dead-lettering": rest }).filter(([, it]) => it > 0);
  if (parts.length === 0) return <Count />;
  return parts.map(([state, count]) => (
    <p key={state}>
      {format.count(count)} <span class="muted small">{state}</span>
    </p>
  ));
}

export function NoQueues() {
  return (
    <Empty icon="queue" title="No queues yet">
      A queue appears when a client declares one. Run <code>tanda demo</code> to see a live
      workload.
    </Empty>
  );
}
