// The consumers of a queue or of a connection.

import type { Schemas } from "../api/client";
import { Card } from "../components/layout";
import { Empty } from "../components/status";
import { Table } from "../components/Table";
import { Badge, Count, Link } from "../components/values";
import * as format from "../format";

export function Consumers(props: { consumers: Schemas["Consumer"][]; of: "queue" | "connection" }) {
  return (
    <Card title="Consumers" flush>
      <Table
        rows={props.consumers}
        rowKey={(it) => JSON.stringify([it.channel_details.name, it.consumer_tag])}
        columns={[
          { label: "Tag", cell: (it) => <span class="name">{it.consumer_tag}</span> },
          props.of === "queue"
            ? {
                label: "Connection",
                minor: true,
                cell: (it) => <Link to={["connections", it.channel_details.connection_name]} />,
              }
            : {
                label: "Queue",
                cell: (it) => <Link to={["queues", it.queue.vhost, it.queue.name]} />,
              },
          {
            label: "Status",
            cell: (it) => (
              <Badge tone={it.status === "ready" ? "ok" : undefined}>
                {format.words(it.status)}
              </Badge>
            ),
          },
          {
            label: "In flight",
            numeric: true,
            cell: (it) => <Count value={it.messages_unacknowledged} />,
          },
          { label: "Prefetch", numeric: true, minor: true, cell: (it) => it.prefetch_count || "–" },
        ]}
        empty={<Empty icon="connection" title="No consumers" />}
      />
    </Card>
  );
}
