// The jobs that consumers hold, longest first.

import type { Schemas } from "../api/client";
import { useApi } from "../api/polling";
import { Card, Page } from "../components/layout";
import { ConnectionLink, MessageLink, QueueLink, TenantLink } from "../components/links";
import { Empty, Loaded, Warnings } from "../components/status";
import { type Column, Table } from "../components/Table";
import * as format from "../format";
import { scope } from "../state/preferences";
import { Overdue } from "./message/content";
import { useVhostColumn } from "./scope";

type Job = Schemas["RunningJob"];

const SUBTITLE =
  "Each time counts from the delivery, or from a later restart or failover. " +
  "An overdue job has run much longer than usual, and may be hung.";

const queueOf = (job: Job) => ({ vhost: job.vhost, name: job.queue });

export function Running({ vhost = scope.value, queue }: { vhost?: string; queue?: string }) {
  const list = useApi("/api/tanda/running", {}, { query: { vhost, queue }, everyMs: 3000 });
  const vhostColumn = useVhostColumn();
  const columns: (Column<Job> | false)[] = [
    { label: "Job", cell: (it) => <Name job={it} /> },
    !queue && { label: "Queue", cell: (it) => <QueueLink {...queueOf(it)} /> },
    !queue && vhostColumn && { ...vhostColumn, minor: true },
    {
      label: "Tenant",
      cell: (it) => it.fairness_key && <TenantLink queue={queueOf(it)} name={it.fairness_key} />,
    },
    { label: "Worker", minor: true, cell: (it) => <Worker job={it} /> },
    { label: "Attempt", numeric: true, minor: true, cell: (it) => it.attempt },
    { label: "Running for", numeric: true, cell: (it) => <RunningTime job={it} /> },
  ];
  return (
    <Page
      title="Running jobs"
      parent={queue ? [queue, "queues", vhost, queue] : undefined}
      subtitle={SUBTITLE}
    >
      <Loaded from={list}>
        {({ jobs, omitted, warnings }) => (
          <>
            <Warnings texts={warnings} />
            <Card flush>
              <Table
                rows={jobs}
                rowKey={(it) => JSON.stringify([it.vhost, it.queue, it.id])}
                columns={columns}
                empty={<Empty icon="running" title="No job is running" />}
                note={omitted > 0 && `The list omits ${format.plural(omitted, "newer job")}.`}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Name({ job }: { job: Job }) {
  return (
    <>
      <MessageLink queue={queueOf(job)} id={job.id}>
        {job.job_type || job.id}
      </MessageLink>{" "}
      {job.overdue && <Overdue />}
      {job.job_type && <p class="muted small minor">{job.id}</p>}
      <div class="narrow small">
        <Worker job={job} />
      </div>
    </>
  );
}

function RunningTime({ job }: { job: Job }) {
  const text = format.duration(job.running_ms);
  return job.overdue ? <strong class="overdue">{text}</strong> : text;
}

function Worker({ job: { connection, client_name, consumer_tag } }: { job: Job }) {
  if (!connection) return <span class="name">{consumer_tag || "–"}</span>;
  // A connection's name starts with the client's address.
  const [address] = connection.split(" -> ");
  return (
    <>
      <ConnectionLink name={connection} client={client_name || address} />
      {client_name && <p class="muted small">{address}</p>}
    </>
  );
}
