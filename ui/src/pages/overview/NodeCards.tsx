// The resources and listeners of one node.

import { useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { itemsOf, useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { Loaded } from "../../components/status";
import { Badge, Bar, Facts } from "../../components/values";
import * as format from "../../format";
import { setFilters, useFilters } from "../../state/route";

/** Stays with one node, although a load balancer may send each request to another. */
export function NodeCards({ overview }: { overview: Schemas["Overview"] }) {
  const [first] = useState(overview.node);
  const name = useFilters().node ?? first;
  const nodes = itemsOf(useApi("/api/nodes", {}, { query: { sort: "name" }, everyMs: 5000 }).data);
  const selector = nodes.length > 1 && (
    <select
      aria-label="Node"
      value={name}
      onChange={(event) => setFilters({ node: event.currentTarget.value })}
    >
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
