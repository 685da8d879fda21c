import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { LowerBound } from "../../components/LowerBound";
import { Card } from "../../components/layout";
import { ConnectionLink, ConsumerLink } from "../../components/links";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Badge, type Tone } from "../../components/values";
import * as format from "../../format";
import { isClusterNode } from "../scope";
import type { QueueId } from "./Queue";

type Consumer = Schemas["Consumer"];

const SHOWN = 50;
const TONES: Record<string, Tone> = { ready: "ok", not_reading: "critical" };

export function Consumers({ queue, mayInspect }: { queue: QueueId; mayInspect: boolean }) {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/consumers";
  const list = useApi(path, queue, { query: { limit: SHOWN } });
  const total = list.data?.total ?? 0;
  const aside = (
    <>
      {total > SHOWN && `the first ${SHOWN} of ${format.count(total)}`}
      {mayInspect && <Demand queue={queue} />}
    </>
  );
  return (
    <Card title="Consumers" aside={aside} flush>
      <Loaded from={list}>{({ consumers }) => <ConsumerTable consumers={consumers} />}</Loaded>
    </Card>
  );
}

function Demand({ queue }: { queue: QueueId }) {
  const demand = useApi("/api/tanda/vhosts/{vhost}/queues/{name}", queue).data?.demand;
  if (!demand) return null;
  return (
    <span title="The jobs that would be in flight now with unlimited consumers">
      demand {!demand.exact && "at most "}
      {format.count(demand.demand)}
    </span>
  );
}

export function ConsumerTable({ consumers }: { consumers: Consumer[] }) {
  return (
    <Table
      rows={consumers}
      rowKey={(it) => String(consumers.indexOf(it))}
      columns={[
        {
          label: "Tag",
          cell: (it) => (
            <ConsumerLink
              queue={it.queue}
              tag={it.consumer_tag}
              connection={it.channel_details.connection_name}
            />
          ),
        },
        { label: "Connection", cell: (it) => <ConsumerConnection consumer={it} /> },
        consumers.some((it) => isClusterNode(it.channel_details.node)) && {
          label: "Node",
          minor: true,
          cell: (it) => it.channel_details.node || "–",
        },
        {
          label: "State",
          minor: true,
          cell: (it) => <ConsumerState consumer={it} />,
        },
        {
          label: "In flight",
          numeric: true,
          cell: (it) => (
            <LowerBound
              value={it.messages_unacknowledged}
              isPartial={it.unacknowledged_is_partial}
            />
          ),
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
  );
}

export function ConsumerState({ consumer: { state } }: { consumer: Consumer }) {
  return <Badge tone={TONES[state]}>{format.words(state)}</Badge>;
}

export function ConsumerConnection({ consumer }: { consumer: Consumer }) {
  const { connection_name: name, client_name, user } = consumer.channel_details;
  return name ? (
    <ConnectionLink name={name} client={client_name} user={user} />
  ) : (
    <span class="muted">unknown</span>
  );
}
