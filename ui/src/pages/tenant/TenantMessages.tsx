// The oldest waiting messages of a tenant, or the oldest of those in flight or dead-lettered.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Schemas } from "../../api/client";
import { type Resource, useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { MessageLink } from "../../components/links";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Badge, Count, Time } from "../../components/values";
import { hrefWith } from "../../state/route";
import type { QueueId } from "../queue/Queue";
import { stateWord } from "../states";

type Messages = Resource<Schemas["Message"][]>;

const SHOWN = 5;
const RESTART_MS = 30_000;

/** `queue` is null to send no request. */
export function useTenantMessages(
  queue: QueueId | null,
  key: string,
  { state, origin }: { state?: "leased"; origin?: string } = {},
): Messages {
  const [cursor, setCursor] = useState<string>();
  const query = { fairness_key: key || null, state, origin, cursor, limit: 50, payload_bytes: 60 };
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages";
  const { data, error } = useApi(path, queue, { query, everyMs: 4000 });
  const [found, setFound] = useState<Schemas["Message"][]>();
  useEffect(() => {
    const matches = data?.messages.filter((it) => state || it.state !== "leased");
    // A request examines only part of a long queue, so the search skips the parts without a match.
    if (matches?.length === 0 && data?.next_cursor) setCursor(data.next_cursor);
    else setFound(matches?.slice(0, SHOWN));
  }, [data, state]);
  useEffect(() => {
    // A message in a skipped part can match later, for example after a redrive or a new lease.
    const timer = cursor && window.setTimeout(() => setCursor(undefined), RESTART_MS);
    return () => clearTimeout(timer);
  }, [cursor]);
  return { data: found, error };
}

export function TenantMessages(props: {
  queue: QueueId;
  tenant: string;
  from: Messages;
  kind: "waiting" | "leased" | "dead";
  /** Buttons for the card's header. */
  children?: ComponentChildren;
}) {
  const { queue, tenant, kind } = props;
  const titles = {
    waiting: "Oldest waiting jobs",
    leased: "Jobs in flight",
    dead: `Dead letters in ${queue.name}`,
  };
  const all = hrefWith(["queues", queue.vhost, queue.name, "messages"], {
    fairness_key: tenant,
    state: kind === "leased" ? kind : undefined,
  });
  const aside = (
    <>
      {tenant && <a href={all}>Browse all</a>}
      {props.children}
    </>
  );
  return (
    <Card title={titles[kind]} aside={aside} flush>
      <Loaded from={props.from}>
        {(messages) => (
          <Table
            rows={messages}
            rowKey={(it) => it.id}
            columns={[
              {
                label: "ID",
                cell: (it) => (
                  <>
                    <MessageLink queue={queue} id={it.id} />{" "}
                    {it.job_type && (
                      <span>
                        <Badge>{it.job_type}</Badge>
                      </span>
                    )}
                  </>
                ),
              },
              kind === "dead"
                ? { label: "Error", cell: (it) => it.dead_letter?.error || it.dead_letter?.reason }
                : { label: "State", cell: (it) => <Badge>{stateWord(it.state)}</Badge> },
              {
                label: "Payload",
                minor: true,
                cell: (it) => <p class="preview text">{it.payload}</p>,
              },
              {
                label: "Failed deliveries",
                numeric: true,
                minor: true,
                cell: (it) => <Count value={it.attempts} />,
              },
              { label: "Enqueued", numeric: true, cell: (it) => <Time at={it.enqueued_at_ms} /> },
            ]}
            empty={
              <Empty
                icon="queue"
                title={kind === "leased" ? "Nothing is in flight" : "Nothing is waiting"}
              />
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
