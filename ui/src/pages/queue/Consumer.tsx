// The page of one consumer.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { Card, Page } from "../../components/layout";
import { MessageLink, QueueLink } from "../../components/links";
import { Empty, Loaded } from "../../components/status";
import { Facts, Pairs, Stat } from "../../components/values";
import * as format from "../../format";
import { useFilters } from "../../state/route";
import { CloseConnection } from "../CloseConnection";
import { useAccess } from "./access";
import { ConsumerConnection, ConsumerState, ConsumerTable } from "./Consumers";
import type { QueueId } from "./Queue";
import { QueueAttention } from "./QueueAttention";

export function Consumer({ queue, tag }: { queue: QueueId; tag: string }) {
  const { connection } = useFilters();
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/consumers";
  const list = useApi(path, queue, { query: { tag, limit: 1000 } });
  const matches = (list.data?.consumers ?? [])
    .filter((it) => it.consumer_tag === tag)
    .filter((it) => !connection || it.channel_details.connection_name === connection);
  const connections = new Set(matches.map((it) => it.channel_details.connection_name));
  const channel = connections.size === 1 ? matches[0]?.channel_details : undefined;
  const parent = ["queues", queue.vhost, queue.name];
  return (
    <Page
      title={`Consumer ${tag}`}
      parent={[queue.name, ...parent]}
      actions={
        channel?.connection_name && (
          <CloseConnection name={channel.connection_name} user={channel.user} next={parent} />
        )
      }
    >
      {channel && (
        <QueueAttention
          queue={queue}
          when={({ subject }) =>
            subject.consumer === tag && subject.connection === channel.connection_name
          }
        />
      )}
      <Loaded from={list}>
        {() =>
          channel ? (
            matches.map((it) => <Details key={it.channel_details.number} consumer={it} />)
          ) : matches.length > 0 ? (
            <Card title="Consumers with this tag" flush>
              <ConsumerTable consumers={matches} />
            </Card>
          ) : (
            <Empty icon="connection" title="The consumer is not subscribed">
              Its client may have cancelled it or disconnected.
            </Empty>
          )
        }
      </Loaded>
    </Page>
  );
}

function Details({ consumer: it }: { consumer: Schemas["Consumer"] }) {
  const { queue, channel_details: channel, oldest_unacknowledged: oldest } = it;
  const info = useApi("/api/queues/{vhost}/{name}", queue, { everyMs: 0 }).data;
  const mayRead = useAccess(queue)?.read && info?.exclusive === false;
  return (
    <>
      <div class="card stats">
        <Stat
          label={it.unacknowledged_is_partial ? "In flight, at least" : "In flight"}
          value={format.count(it.messages_unacknowledged)}
        />
        <Stat label="Prefetch" value={it.prefetch_count ? format.count(it.prefetch_count) : "–"} />
        <Stat label="Oldest in flight" value={oldest ? format.duration(oldest.age_ms) : "–"} />
        {it.consumer_timeout > 0 && (
          <Stat label="Consumer timeout" value={format.duration(it.consumer_timeout)} />
        )}
      </div>
      <Card>
        <Facts
          rows={[
            ["State", <ConsumerState key="state" consumer={it} />],
            ["Queue", <QueueLink key="queue" {...queue} />],
            ["Connection", <ConsumerConnection key="connection" consumer={it} />],
            ["Oldest job", oldest && mayRead && <MessageLink queue={queue} id={oldest.id} />],
            ["Channel", channel.number || undefined],
            ["Node", channel.node],
            ["Protocol", it.protocol],
            ["User", channel.user],
            ["Ack mode", it.ack_required ? "manual" : "automatic"],
            ["Exclusive", it.exclusive ? "yes" : "no"],
            ["Arguments", <Pairs key="arguments" of={it.arguments} />],
          ]}
        />
      </Card>
    </>
  );
}
