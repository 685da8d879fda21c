import { useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Badge, Count, Link, type Tone } from "../../components/values";
import * as format from "../../format";
import { isClusterNode } from "../scope";
import type { QueueId } from "./Queue";

const SHOWN = 50;
const TONES: Record<string, Tone> = { ready: "ok", not_reading: "critical" };

export function Consumers({ queue }: { queue: QueueId }) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/consumers";
  const list = useApi(path, queue, { query: { limit: SHOWN } });
  const total = list.data?.total ?? 0;
  const aside = total > SHOWN && `the first ${SHOWN} of ${format.count(total)}`;
  return (
    <Card title="Consumers" aside={aside} flush>
      <Loaded from={list}>
        {({ consumers }) => (
          <Table
            rows={consumers}
            rowKey={(it) => String(consumers.indexOf(it))}
            columns={[
              {
                label: "Connection",
                cell: ({ channel_details: { connection_name: name } }) =>
                  name ? (
                    <Link to={["connections", name]} />
                  ) : (
                    <span class="muted">on another node</span>
                  ),
              },
              consumers.some((it) => isClusterNode(it.channel_details.node)) && {
                label: "Node",
                minor: true,
                cell: (it) => it.channel_details.node || "–",
              },
              { label: "Tag", minor: true, cell: (it) => <p>{it.consumer_tag}</p> },
              {
                label: "State",
                cell: (it) => <Badge tone={TONES[it.state]}>{format.words(it.state)}</Badge>,
              },
              {
                label: "In flight",
                numeric: true,
                cell: (it) => <Count value={it.messages_unacknowledged} />,
              },
              {
                label: "Prefetch",
                numeric: true,
                minor: true,
                cell: (it) => it.prefetch_count || "–",
              },
              {
                label: "Oldest in flight",
                numeric: true,
                minor: true,
                cell: ({ oldest_unacknowledged: it }) => (it ? format.duration(it.age_ms) : "–"),
              },
            ]}
            empty={<Empty icon="connection" title="No consumers" />}
          />
        )}
      </Loaded>
    </Card>
  );
}
