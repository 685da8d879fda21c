import { type Schemas, send } from "../api/client";
import { useApi } from "../api/polling";
import { Action } from "../components/dialog";
import { Input } from "../components/fields";
import type { Values } from "../components/form";
import { Card } from "../components/layout";
import { QueueLink } from "../components/links";
import { Empty, Loaded } from "../components/status";
import { Table } from "../components/Table";
import { Badge, Count } from "../components/values";
import * as format from "../format";
import { account } from "../state/session";

type Cluster = Schemas["Cluster"];
type Group = Schemas["Group"];
type Queue = Schemas["PlacedQueue"];

/** More rows would slow the page down; moving queues come first. */
const QUEUES_MAX = 200;

export function Placement({ cluster }: { cluster: Cluster }) {
  return (
    <>
      <Card title="Groups" flush>
        <Table
          rows={cluster.groups}
          rowKey={(it) => String(it.id)}
          columns={[
            { label: "Group", cell: (it) => <span class="name">Group {it.id}</span> },
            { label: "State", cell: (it) => <State group={it} /> },
            { label: "Leader", cell: leader },
            { label: "Replicas", cell: replicas },
            { label: "Lag in entries", numeric: true, minor: true, cell: lag },
          ]}
          empty={<Empty icon="cluster" title="No groups" />}
        />
      </Card>
      {!cluster.problem && <Queues cluster={cluster} />}
    </>
  );
}

function Queues({ cluster }: { cluster: Cluster }) {
  const placement = useApi("/api/tanda/cluster/queues", {});
  const group = (queue: Queue) =>
    cluster.groups.find((it) => it.id === queue.group) ?? meta(cluster);
  const isMoving = (queue: Queue) => Number(queue.moving_to != null);
  return (
    <Loaded from={placement}>
      {({ queues }) => (
        <Card
          title={
            queues.length > QUEUES_MAX
              ? `Queues (${QUEUES_MAX} of ${format.count(queues.length)})`
              : "Queues"
          }
          flush
        >
          <Table
            rows={[...queues].sort((a, b) => isMoving(b) - isMoving(a)).slice(0, QUEUES_MAX)}
            rowKey={(it) => JSON.stringify([it.vhost, it.name])}
            columns={[
              {
                label: "Queue",
                cell: (it) => (
                  <>
                    <QueueLink vhost={it.vhost} name={it.name} />
                    <p class="muted small">{it.vhost}</p>
                  </>
                ),
              },
              {
                label: "Group",
                cell: (it) => (
                  <>
                    {it.group}{" "}
                    {it.moving_to != null && <Badge tone="warning">moving to {it.moving_to}</Badge>}
                    {it.move_progress && <Progress of={it.move_progress} />}
                  </>
                ),
              },
              { label: "Leader", cell: (it) => leader(group(it)) },
              { label: "Replicas", minor: true, cell: (it) => replicas(group(it)) },
              { label: "Lag in entries", numeric: true, minor: true, cell: (it) => lag(group(it)) },
              account().is_administrator && { label: "", cell: (it) => <Move queue={it} /> },
            ]}
            empty={<Empty icon="cluster" title="No queues" />}
          />
        </Card>
      )}
    </Loaded>
  );
}

function Progress({ of: it }: { of: Schemas["MoveProgress"] }) {
  return (
    <p class="muted small">
      {format.count(it.messages_copied)} of {format.plural(it.messages, "job")} copied
      {it.paused && "; the queue is paused"}
    </p>
  );
}

/** The meta group, which holds the temporary queues. */
function meta({ leader, nodes }: Cluster): Group {
  return {
    id: 0,
    leader,
    planned_leader: leader ?? 0,
    planned_replicas: nodes.map((it) => it.id),
    replicas: nodes.map((it) => {
      const catching_up = it.reachable && it.role === "catching_up";
      return { ...it, node: it.id, up: it.reachable && !catching_up, catching_up };
    }),
  };
}

function leader(group: Group): string {
  return group.leader == null ? "none" : `Node ${group.leader}`;
}

function replicas(group: Group): string {
  return group.replicas
    .map((it) => (it.up ? it.node : `${it.node} (${it.catching_up ? "catching up" : "down"})`))
    .join(", ");
}

function lag(group: Group) {
  const lags = group.replicas.filter((it) => it.up || it.catching_up).map((it) => it.lag_entries);
  return group.leader == null ? "–" : <Count value={Math.max(0, ...lags)} />;
}

function State({ group }: { group: Group }) {
  const planned = group.planned_replicas.join(", ");
  if (group.leader == null) return <Badge tone="critical">no leader</Badge>;
  if (group.replicas.map((it) => it.node).join(", ") !== planned)
    return <Badge tone="warning">moving to nodes {planned}</Badge>;
  if (group.leader !== group.planned_leader)
    return <Badge tone="warning">node {group.planned_leader} is to lead</Badge>;
  return group.replicas.every((it) => it.up) ? (
    <Badge tone="ok">up</Badge>
  ) : (
    <Badge tone="warning">degraded</Badge>
  );
}

function Move({ queue: { vhost, name } }: { queue: Queue }) {
  const run = async (values: Values) => {
    const id = values.text("id");
    await send("put", "/api/tanda/cluster/queues/{vhost}/{name}/leader/{id}", { vhost, name, id });
    return `Node ${id} leads ${name}.`;
  };
  return (
    <Action label="Move" title={`Move ${name} to another node?`} run={run}>
      <p>Consumers keep their leases. A temporary queue takes its whole group along.</p>
      <Input name="id" label="Number of the node" required />
    </Action>
  );
}
