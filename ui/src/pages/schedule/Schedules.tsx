// The schedules of one queue.

import { type Schemas, send } from "../../api/client";
import { useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Card } from "../../components/layout";
import { TenantLink } from "../../components/links";
import { Search, useCursor } from "../../components/paging";
import { Empty, Loaded } from "../../components/status";
import { type Column, Table } from "../../components/Table";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import { type Filters, setFilters, useFilters } from "../../state/route";
import type { QueueId } from "../queue/Queue";
import { EditSchedule, SCHEDULE } from "./EditSchedule";

type Schedule = Schemas["Schedule"];

const PAGE = 25;

export function Schedules({ queue, mayChange }: { queue: QueueId; mayChange: boolean }) {
  const { fairness_key = "", missed } = useFilters();
  const { cursor, reset, pager } = useCursor();
  const page = useApi("/api/tanda/vhosts/{vhost}/queues/{name}/schedules", queue, {
    query: { cursor, fairness_key, missed: missed && true, limit: PAGE },
  });
  const filter = (changes: Filters) => {
    reset();
    setFilters(changes);
  };
  const total = page.data?.total ?? 0;
  const toolbar = (
    <div class="toolbar">
      <Search
        label="Tenant"
        value={fairness_key}
        onSearch={(text) => filter({ fairness_key: text })}
      />
      <label class="checkbox">
        <input
          type="checkbox"
          checked={Boolean(missed)}
          onChange={() => filter({ missed: missed ? "" : "true" })}
        />
        Only missed
      </label>
      <span class="muted">{format.plural(total, "schedule")}</span>
    </div>
  );
  return (
    <Card title="Schedules" aside={mayChange && <EditSchedule queue={queue} />} flush>
      {total > 0 && toolbar}
      <Loaded from={page}>
        {({ schedules, next_cursor: next }) => (
          <>
            <Table
              rows={schedules}
              rowKey={(it) => it.name}
              columns={columnsOf(queue, mayChange)}
              empty={<NoSchedules total={total} hasMore={Boolean(next)} />}
            />
            {pager(next)}
          </>
        )}
      </Loaded>
    </Card>
  );
}

function NoSchedules({ total, hasMore }: { total: number; hasMore: boolean }) {
  if (total === 0) {
    return (
      <Empty icon="queue" title="No schedules">
        A schedule stores a job in this queue at set times.
      </Empty>
    );
  }
  return (
    <Empty icon="queue" title="No schedule matches">
      {hasMore && "The next page continues the search."}
    </Empty>
  );
}

function columnsOf(queue: QueueId, mayChange: boolean): (Column<Schedule> | false)[] {
  const none = <span class="muted">–</span>;
  return [
    { label: "Name", cell: (it) => <Name schedule={it} /> },
    {
      label: "When",
      cell: (it) =>
        it.cron ? (
          <>
            <code class="nowrap">{it.cron}</code> <span class="muted">{it.time_zone}</span>
          </>
        ) : (
          `every ${format.duration(it.every_ms ?? 0)}`
        ),
    },
    {
      label: "Tenant",
      minor: true,
      cell: ({ message: { fairness_key: key } }) => key && <TenantLink queue={queue} name={key} />,
    },
    {
      label: "Last",
      minor: true,
      cell: (it) => (it.last_time ? <Time at={it.last_time} /> : none),
    },
    {
      label: "Next runs",
      cell: (it) => (it.next_times.length > 0 ? <NextRuns schedule={it} /> : none),
    },
    mayChange && { label: "", cell: (it) => <Actions queue={queue} schedule={it} /> },
  ];
}

function NextRuns({ schedule }: { schedule: Schedule }) {
  return schedule.next_times.map((at, index) => (
    <p key={at} class={index > 0 ? "muted small" : undefined} title={format.relative(at)}>
      {format.timeIn(schedule.time_zone, at)}
    </p>
  ));
}

function Name({ schedule: { name, paused, missed, warnings, time_zone } }: { schedule: Schedule }) {
  return (
    <>
      <span class="name">{name}</span> {paused && <Badge tone="info">paused</Badge>}
      {missed && (
        <>
          <Badge tone="warning">missed</Badge>
          <div class="muted small">
            {format.timeIn(time_zone, missed.time)}: {missed.error}
          </div>
        </>
      )}
      {warnings?.map((text) => (
        <div key={text} class="muted small">
          <Badge tone="warning">check the pattern</Badge> {text}
        </div>
      ))}
    </>
  );
}

function Actions({ queue, schedule }: { queue: QueueId; schedule: Schedule }) {
  const { name, paused } = schedule;
  const params = { ...queue, schedule: name };
  const run = async () => {
    const path = "/api/tanda/vhosts/{vhost}/queues/{name}/schedules/{schedule}/run";
    const { duplicate } = await send("post", path, params);
    return duplicate ? "The queue has a duplicate, and stored nothing." : "The job was stored.";
  };
  const pause = async () => {
    await send(
      "post",
      "/api/tanda/vhosts/{vhost}/queues/{name}/schedules/{schedule}/pause",
      params,
    );
    return "The schedule was paused.";
  };
  const resume = async () => {
    await send(
      "post",
      "/api/tanda/vhosts/{vhost}/queues/{name}/schedules/{schedule}/resume",
      params,
    );
    return "The schedule was resumed.";
  };
  const remove = async () => {
    await send("delete", SCHEDULE, params);
    return "The schedule was deleted.";
  };
  return (
    <>
      <Action label="Run" title={`Run ${name} now?`} run={run}>
        <p>The queue gets the job now, in addition to the schedule's occurrences.</p>
      </Action>
      {paused ? (
        <Action label="Resume" title={`Resume ${name}?`} run={resume}>
          <p>The schedule continues with its next occurrence, and does not catch up.</p>
        </Action>
      ) : (
        <Action label="Pause" title={`Pause ${name}?`} run={pause}>
          <p>The schedule stores no job until it is resumed.</p>
        </Action>
      )}
      <EditSchedule queue={queue} schedule={schedule} />
      <Action label="Delete" title={`Delete ${name}?`} run={remove} danger>
        <p>The jobs that the schedule has stored stay in the queue.</p>
      </Action>
    </>
  );
}
