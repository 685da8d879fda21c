import type { VNode } from "preact";
import { type Schemas, send } from "../../api/client";
import { Action } from "../../components/dialog";
import { Checkbox } from "../../components/fields";
import type { Values } from "../../components/form";
import { QueueLink, TenantLink } from "../../components/links";
import { Table } from "../../components/Table";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import type { QueueId } from "../queue/Queue";

type Batch = Schemas["JobBatch"];
type Props = { queue: QueueId; batch: Batch };

const OUTCOMES = [
  ["completed", "green"],
  ["failed", "critical"],
  ["removed", "amber"],
] as const;

const isUnfinished = ({ state }: Batch) => ["open", "closed", "failed"].includes(state);
const TONES: Record<string, "info" | "warning"> = {
  open: "info",
  closed: "info",
  failed: "warning",
};

export function BatchTable(props: {
  queue: QueueId;
  batches: Batch[];
  mayCancel: boolean;
  empty?: VNode;
}) {
  const { queue } = props;
  return (
    <Table
      rows={props.batches}
      rowKey={(it) => JSON.stringify([it.fairness_key, it.name, it.created_at_ms])}
      columns={[
        { label: "Batch", cell: (it) => <Name queue={queue} batch={it} /> },
        {
          label: "Tenant",
          cell: ({ fairness_key: key }) => key && <TenantLink queue={queue} name={key} />,
        },
        { label: "Progress", cell: (it) => <Progress batch={it} /> },
        { label: "Created", minor: true, cell: (it) => <Time at={it.created_at_ms} /> },
        props.mayCancel && { label: "", cell: (it) => <Cancel queue={queue} batch={it} /> },
      ]}
      empty={props.empty}
    />
  );
}

function Name({ queue, batch }: Props) {
  const job = batch.final_job;
  return (
    <>
      <span class="name">{batch.name}</span> <Badge tone={TONES[batch.state]}>{batch.state}</Badge>{" "}
      {batch.blocked && <Badge tone="warning">blocks later jobs</Badge>}
      {job && (
        <div class="muted small">
          Final job{job.queue && " for "}
          {job.queue && <QueueLink vhost={queue.vhost} name={job.queue} />}:{" "}
          {job.error ? <Badge tone="warning">{job.state}</Badge> : job.state} {job.error}
        </div>
      )}
    </>
  );
}

function Progress({ batch }: { batch: Batch }) {
  const ended = batch.total - batch.pending;
  const outcomes = OUTCOMES.filter(([field]) => batch[field] > 0);
  const counts = outcomes.map(([field]) => `${format.count(batch[field])} ${field}`);
  return (
    <>
      <div
        class="bar-track"
        role="progressbar"
        aria-label={`Ended jobs of ${batch.name}`}
        aria-valuenow={ended}
        aria-valuemax={batch.total}
      >
        {outcomes.map(([field, color]) => {
          const width = `${(batch[field] / batch.total) * 100}%`;
          return <div key={field} style={{ width, background: `var(--${color})` }} />;
        })}
      </div>
      <div class="muted small">
        {[`${format.count(ended)} of ${format.count(batch.total)}`, ...counts].join(" · ")}
      </div>
    </>
  );
}

function Cancel({ queue, batch }: Props) {
  const { name, fairness_key, pending, final_job } = batch;
  if (!isUnfinished(batch) && final_job?.state !== "waiting") return null;
  const run = async (values: Values) => {
    const path = "/api/tanda/vhosts/{vhost}/queues/{name}/batches/{batch}/cancel";
    const query = { fairness_key, ...(values.has("block") && { block: "true" }) };
    const { changed } = await send("post", path, { ...queue, batch: name }, { query });
    if (!changed) return "The batch had already been cancelled.";
    return isUnfinished(batch) ? "The batch was cancelled." : "The final job was dropped.";
  };
  const title = `Cancel ${name}${fairness_key && ` of ${fairness_key}`}?`;
  return (
    <Action label="Cancel batch" close="Keep batch" title={title} run={run} danger>
      <p>
        {isUnfinished(batch)
          ? `The broker removes all waiting and running jobs of the batch, now ${format.count(pending)}, and stores no final job.`
          : "The batch has finished, so the broker only drops its waiting final job."}{" "}
        You cannot undo this.
      </p>
      <Checkbox
        name="block"
        label="Also remove later jobs of this name, until the queue forgets the batch"
      />
    </Action>
  );
}
