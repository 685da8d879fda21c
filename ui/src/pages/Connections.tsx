import type { Schemas } from "../api/client";
import { Page } from "../components/layout";
import { ConnectionLink } from "../components/links";
import { PagedTable } from "../components/PagedTable";
import { Empty } from "../components/status";
import { Badge, Count, Time } from "../components/values";
import { scoped, useIsCluster, useVhostColumn } from "./scope";

export function Connections() {
  const isCluster = useIsCluster();
  return (
    <Page title="Connections">
      <PagedTable
        {...scoped("/api/connections", "/api/vhosts/{name}/connections")}
        noun="connection"
        rowKey={(it) => it.name}
        columns={[
          {
            label: "Name",
            sort: "name",
            cell: (it) => (
              <>
                <ConnectionLink name={it.name} client={it.user_provided_name} user={it.user} />
                <p class="muted small">{it.user_provided_name && it.name}</p>
              </>
            ),
          },
          isCluster && { label: "Node", sort: "node", cell: (it) => it.node },
          useVhostColumn(),
          { label: "Protocol", sort: "protocol", minor: true, cell: (it) => it.protocol },
          {
            label: "User",
            sort: "user",
            minor: true,
            cell: (it) => <span class="name">{it.user}</span>,
          },
          { label: "State", sort: "state", cell: (it) => <ConnectionState connection={it} /> },
          {
            label: "Channels",
            sort: "channels",
            numeric: true,
            minor: true,
            cell: (it) => <Count value={it.channels} />,
          },
          {
            label: "Connected",
            sort: "connected_at",
            numeric: true,
            minor: true,
            cell: (it) => <Time at={it.connected_at} />,
          },
        ]}
        empty={
          <Empty icon="connection" title="No connections">
            Clients of AMQP, Fila, FireMQ and Amaquet appear here while they are connected.
          </Empty>
        }
      />
    </Page>
  );
}

export function ConnectionState({ connection: { state } }: { connection: Schemas["Connection"] }) {
  return <Badge tone={state === "running" ? "ok" : "warning"}>{state}</Badge>;
}
