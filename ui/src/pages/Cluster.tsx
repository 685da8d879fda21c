import { type Schemas, send } from "../api/client";
import { useApi } from "../api/polling";
import { Action } from "../components/dialog";
import { Input } from "../components/fields";
import type { Values } from "../components/form";
import { Card, Page } from "../components/layout";
import { Empty, Loaded, Notice } from "../components/status";
import { Table } from "../components/Table";
import { Badge, Count, Stat } from "../components/values";
import * as format from "../format";
import { account } from "../state/session";
import { FaultyLinks, faultLabel } from "./ClusterFaults";
import { Placement } from "./ClusterPlacement";

type Member = Schemas["Member"];

/** With fewer, the nodes that remain after a failure are no majority. */
const NODES_MIN = 3;

export function Cluster() {
  const cluster = useApi("/api/tanda/cluster", {});
  const own = cluster.data?.node_id;
  return (
    <Page title="Cluster" subtitle={own != null && `As node ${own} sees it`}>
      <Loaded from={cluster}>
        {(data) =>
          data.clustered ? (
            <Members cluster={data} />
          ) : (
            <Empty icon="cluster" title="This broker is a single node">
              The options that start with <code>--cluster</code> join brokers into a cluster.
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Members({ cluster }: { cluster: Schemas["Cluster"] }) {
  const voters = cluster.nodes.filter((it) => it.membership === "voter");
  const reachable = voters.filter((it) => it.reachable);
  const hasSuccessor = ({ id }: Member) =>
    id !== cluster.leader || reachable.some((it) => it.id !== id && !it.draining);
  // What an unreachable node reported last may be long outdated.
  const reported = <T,>(node: Member, value: T) => (node.reachable ? value : "–");
  const measured = (node: Member, ms?: number | null) =>
    reported(node, ms == null ? "–" : `${ms} ms`);
  return (
    <>
      <TooFewNodes count={cluster.nodes.length}>
        With three nodes, a majority remains when one fails.
      </TooFewNodes>
      <div class="card stats">
        <Stat
          label="Meta leader"
          value={cluster.leader == null ? "none" : `Node ${cluster.leader}`}
        />
        <Stat label="Reachable voters" value={`${reachable.length} of ${voters.length}`} />
        <Stat label="This node" value={format.words(cluster.state)} />
        <Stat label="Term" value={format.count(cluster.term)} />
        <Stat label="Committed entries" value={format.count(cluster.commit_index)} />
      </div>
      <Card title="Nodes" flush>
        <Table
          rows={cluster.nodes}
          rowKey={(it) => it.name}
          columns={[
            {
              label: "Node",
              cell: (it) => (
                <>
                  <span class="name">Node {it.id}</span>
                  <p class="muted small">{it.address}</p>
                </>
              ),
            },
            { label: "State", cell: (it) => <State node={it} /> },
            { label: "Role", cell: (it) => reported(it, format.words(it.role)) },
            { label: "Membership", minor: true, cell: (it) => it.membership },
            cluster.nodes.some((it) => it.zone) && {
              label: "Zone",
              minor: true,
              cell: (it) => it.zone,
            },
            { label: "Release", minor: true, cell: (it) => it.release },
            {
              label: "Lag in entries",
              numeric: true,
              minor: true,
              cell: (it) => reported(it, <Count value={it.lag_entries} />),
            },
            {
              label: "Clock skew",
              numeric: true,
              minor: true,
              cell: (it) => reported(it, `${it.clock_skew_ms} ms`),
            },
            {
              label: "Round trip",
              numeric: true,
              minor: true,
              cell: (it) => measured(it, it.round_trip_ms),
            },
            { label: "Sync", numeric: true, minor: true, cell: (it) => measured(it, it.sync_ms) },
            account().is_administrator &&
              !cluster.problem && {
                label: "",
                cell: (it) => (
                  <>
                    {(it.draining || hasSuccessor(it)) && <Drain node={it} />}
                    {hasSuccessor(it) && (
                      <Remove id={String(it.id)} remaining={cluster.nodes.length - 1} />
                    )}
                  </>
                ),
              },
          ]}
          empty={<Empty icon="cluster" title="This node has not joined a cluster yet" />}
        />
      </Card>
      {cluster.faulty_links.length > 0 && <FaultyLinks links={cluster.faulty_links} />}
      {cluster.groups.length > 0 && <Placement cluster={cluster} />}
    </>
  );
}

function TooFewNodes({ count, children }: { count: number; children: string }) {
  if (count === 0 || count >= NODES_MIN) return null;
  return (
    <Notice
      tone="warning"
      title={`A cluster of ${format.plural(count, "node")} survives no failure.`}
    >
      <p>{children}</p>
    </Notice>
  );
}

function State({ node }: { node: Member }) {
  const recovery = node.reachable && node.recovering_from;
  return (
    <>
      <div class="badges">
        <Condition node={node} />
        {node.faults.map((it) => (
          <Badge key={it} tone="warning">
            {faultLabel(it)}
          </Badge>
        ))}
        {recovery && <Badge tone="info">recovering ({faultLabel(recovery)})</Badge>}
      </div>
      {node.reachable && node.unfit && <p class="muted small">Leads only if no better node can</p>}
    </>
  );
}

function Condition({ node }: { node: Member }) {
  if (!node.reachable) return <Badge tone="critical">unreachable</Badge>;
  if (node.damaged) return <Badge tone="critical">damaged</Badge>;
  if (node.disk_alarm) return <Badge tone="critical">disk alarm</Badge>;
  if (node.memory_alarm) return <Badge tone="critical">memory alarm</Badge>;
  if (node.slow_disk) return <Badge tone="warning">slow disk</Badge>;
  if (node.draining) return <Badge tone="warning">drained</Badge>;
  return node.faults.length > 0 || node.recovering_from ? null : <Badge tone="ok">up</Badge>;
}

function Drain({ node: { id, draining } }: { node: Member }) {
  const run = async () => {
    const path = "/api/tanda/cluster/nodes/{id}/drain";
    await send(draining ? "delete" : "put", path, { id: String(id) });
    return draining ? `Node ${id} may lead again.` : `Node ${id} is drained.`;
  };
  const title = draining ? `Let node ${id} lead again?` : `Drain node ${id}?`;
  return (
    <Action label={draining ? "End drain" : "Drain"} title={title} run={run}>
      <p>
        A drained node hands its groups over, and leads only if no other node can. It still stores
        jobs and serves clients.
      </p>
    </Action>
  );
}

function Remove({ id, remaining }: { id: string; remaining: number }) {
  const run = async (values: Values) => {
    if (values.text("id") !== id) throw new Error(`Type “${id}” to confirm.`);
    await send("delete", "/api/tanda/cluster/nodes/{id}", { id });
    return `Node ${id} was removed.`;
  };
  return (
    <Action label="Remove" title={`Remove node ${id}?`} run={run} danger>
      <TooFewNodes count={remaining}>
        If a remaining node then stops, all queues are unavailable. Add another node first.
      </TooFewNodes>
      <p>
        {remaining >= NODES_MIN && "The node's replicas are first copied to other nodes. "}
        The node stops serving clients, and can rejoin only with an empty data directory.
      </p>
      <Input name="id" label="Type its number to confirm" required />
    </Action>
  );
}
