import { useState } from "preact/hooks";
import type { Schemas } from "../api/client";
import { itemsOf, useApi } from "../api/polling";
import { Chart } from "../components/Chart";
import { Card, Page } from "../components/layout";
import { Loaded, Notice } from "../components/status";
import { Table } from "../components/Table";
import { Badge, Bar, Facts, Prose, Stat } from "../components/values";
import * as format from "../format";
import { href } from "../state/route";
import { account } from "../state/session";
import { NoQueues, QUEUE_COLUMNS } from "./queue/Queues";
import { isClusterNode } from "./scope";
import { RATES, STATES } from "./states";

export function Overview() {
  const overview = useApi("/api/overview", {});
  const health = useApi("/api/tanda/health", {}, { everyMs: 5000 }).data;
  const isHealthy = health?.status === "ok";
  const subtitle = health && (
    <span class="actions">
      <Badge tone={isHealthy ? "ok" : health.status === "restricted" ? "warning" : "critical"}>
        {isHealthy ? "healthy" : format.words(health.status)}
      </Badge>
      Version {health.version}
      {!isClusterNode(overview.data?.node) && ` · up ${format.duration(health.uptime_ms)}`}
    </span>
  );
  return (
    <Page title="Overview" subtitle={subtitle}>
      <Loaded from={overview}>
        {(data) => (
          <>
            <Totals overview={data} />
            {account().can_monitor && (
              <History isPaused={Boolean(data.object_totals.unavailable_queues)} />
            )}
            <LongestQueues />
            {account().can_monitor && <NodeCards overview={data} />}
          </>
        )}
      </Loaded>
      {account().is_administrator &&
        health?.warnings.map((text) => (
          <Notice key={text} tone="warning" title="Check the configuration">
            <p>
              <Prose text={text} />
            </p>
          </Notice>
        ))}
    </Page>
  );
}

function Totals({ overview }: { overview: Schemas["Overview"] }) {
  const { queues, consumers, exchanges, connections } = overview.object_totals;
  const unavailable = overview.object_totals.unavailable_queues;
  return (
    <div class="card stats">
      <Stat
        label={unavailable ? "Messages, at least" : "Messages"}
        value={format.count(overview.queue_totals.messages)}
      />
      <Stat label="Published" value={format.rate(overview.message_stats.publish_details?.rate)} />
      {unavailable ? (
        <Stat
          label="Unavailable queues"
          value={`${format.count(unavailable)} of ${format.count(queues)}`}
        />
      ) : (
        <Stat label="Queues" value={format.count(queues)} />
      )}
      <Stat label="Exchanges" value={format.count(exchanges)} />
      <Stat label="Consumers" value={format.count(consumers)} />
      {connections != null && <Stat label="Connections" value={format.count(connections)} />}
    </div>
  );
}

function History({ isPaused }: { isPaused: boolean }) {
  const aside = isPaused && <Badge tone="warning">paused during the outage</Badge>;
  const history = useApi("/api/tanda/history", {}).data?.samples ?? [];
  const samples = history.map((it) => ({
    ...it,
    publish: it.publish_rate,
    deliver: it.deliver_rate,
    ack: it.ack_rate,
    inFlight: it.unacknowledged,
  }));
  return (
    <div class="columns">
      <Card title="Message rates" aside={aside}>
        <Chart label="Rates over time" series={RATES} samples={samples} unit={format.rate} />
      </Card>
      <Card title="Where messages are" aside={aside}>
        <Chart
          label="Depths over time"
          series={STATES}
          samples={samples}
          unit={format.count}
          stacked
        />
      </Card>
    </div>
  );
}

function LongestQueues() {
  const query = { page: 1, page_size: 5, sort: "messages", sort_reverse: true };
  const queues = useApi("/api/queues", {}, { query, everyMs: 5000 });
  return (
    <Card title="Longest queues" aside={<a href={href("queues")}>All queues</a>} flush>
      <Loaded from={queues}>
        {(data) => (
          <Table
            rows={itemsOf(data)}
            columns={QUEUE_COLUMNS}
            rowKey={(it) => href(it.vhost, it.name)}
            empty={<NoQueues />}
          />
        )}
      </Loaded>
    </Card>
  );
}

/** Stays with one node, although a load balancer may send each request to another. */
function NodeCards({ overview }: { overview: Schemas["Overview"] }) {
  const [name, setName] = useState(overview.node);
  const nodes = itemsOf(useApi("/api/nodes", {}, { query: { sort: "name" }, everyMs: 5000 }).data);
  const selector = nodes.length > 1 && (
    <select aria-label="Node" value={name} onChange={(event) => setName(event.currentTarget.value)}>
      {nodes.map((it) => (
        <option key={it.name} value={it.name}>
          {it.name}
        </option>
      ))}
    </select>
  );
  const node = nodes.find((it) => it.name === name);
  return (
    <div class="columns">
      <Card title="Resources" aside={selector}>
        <Resources key={name} name={name} node={node} />
      </Card>
      <Card title="Listeners" aside={selector && `on ${name}`}>
        <Listeners listeners={overview.listeners?.filter((it) => it.node === name) ?? []} />
      </Card>
    </div>
  );
}

function Resources({ name, node }: { name: string; node?: Schemas["Node"] }) {
  const metrics = useApi("/api/tanda/node", {}, { query: { node: name }, everyMs: 5000 });
  return (
    <Loaded from={metrics}>
      {({ memory, log, connections, storage_low }) => (
        <div class="stack">
          <Gauge
            label="Memory"
            used={memory.bytes}
            limit={memory.limit_bytes}
            unit={format.bytes}
            alarm={memory.short}
          />
          <Gauge
            label="Disk"
            used={log.bytes_on_disk}
            limit={node?.disk_free == null ? 0 : node.disk_free + log.bytes_on_disk}
            unit={format.bytes}
            alarm={storage_low}
          />
          <Gauge
            label="Connections"
            used={connections.fila}
            limit={connections.fila_max}
            unit={format.count}
            alarm={connections.fila >= connections.fila_max}
          />
        </div>
      )}
    </Loaded>
  );
}

/** A limit of 0 is unknown or absent. */
function Gauge(props: {
  label: string;
  used: number;
  limit: number;
  alarm: boolean;
  unit(value: number): string;
}) {
  const { used, limit, unit, alarm } = props;
  return (
    <div class="gauge">
      <p>
        <span>
          {props.label} {alarm && <Badge tone="critical">alarm</Badge>}
        </span>
        <span>
          {unit(used)} {limit > 0 && <span class="muted">of {unit(limit)}</span>}
        </span>
      </p>
      <Bar fraction={limit && used / limit} color={alarm ? "rose" : "blue"} />
    </div>
  );
}

function Listeners({ listeners }: { listeners: Schemas["Listener"][] }) {
  const address = ({ ip_address: ip, port }: Schemas["Listener"]) =>
    ip.includes(":") ? `[${ip}]:${port}` : `${ip}:${port}`;
  return <Facts rows={listeners.map((it) => [it.protocol, address(it)])} />;
}
