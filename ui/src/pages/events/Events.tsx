// What has changed recently, newest first.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { Card, Page } from "../../components/layout";
import { QueueLink, TenantLink } from "../../components/links";
import { Search } from "../../components/paging";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Link } from "../../components/values";
import * as format from "../../format";
import { scope } from "../../state/preferences";
import { setFilters, useFilters } from "../../state/route";
import { useVhostColumn } from "../scope";
import { withoutCode } from "./findings";
import { changesOf, EVENTS_MAX, textOf } from "./text";

type Event = Schemas["Event"];

export function Events({ vhost = scope.value, queue }: { vhost?: string; queue?: string }) {
  const { text = "" } = useFilters();
  const query = { vhost, queue, limit: EVENTS_MAX };
  const list = useApi("/api/tanda/events", {}, { query, everyMs: 5000 });
  const vhostColumn = useVhostColumn();
  const matches = (it: Event) => textOf(it).toLowerCase().includes(text.toLowerCase());
  return (
    <Page
      title="Events"
      parent={queue ? [queue, "queues", vhost, queue] : undefined}
      subtitle={list.data && `Events before ${format.time(list.data.since_ms)} may be missing.`}
    >
      <Card flush>
        <div class="toolbar">
          <Search label="Filter by text" value={text} onSearch={(text) => setFilters({ text })} />
        </div>
        <Loaded from={list}>
          {({ events, omitted }) => (
            <Table<Event>
              rows={events.filter(matches)}
              rowKey={(it) => String(events.length - events.indexOf(it))}
              columns={[
                { label: "Time", cell: (it) => format.time(it.at_ms) },
                { label: "Event", cell: (it) => <Description event={it} /> },
                !queue && vhostColumn && { ...vhostColumn, minor: true },
              ]}
              empty={<Empty icon="event" title={text ? "No event matches" : "No events"} />}
              note={omitted > 0 && `The list omits ${format.plural(omitted, "older event")}.`}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Description({ event }: { event: Event }) {
  const { vhost, queue: name, fairness_key: tenant, actor, summary } = event;
  const queue = vhost && name ? { vhost, name } : undefined;
  return (
    <div class="event">
      <p>
        {queue && (
          <>
            <QueueLink {...queue} />
            {tenant != null && [", tenant ", <TenantLink key="" queue={queue} name={tenant} />]}
            {": "}
          </>
        )}
        {!queue &&
          vhost &&
          tenant && ["tenant ", <Link key="" to={["tenants", vhost, tenant]} />, ": "]}
        {withoutCode(summary)}
        {actor && <span class="muted"> · by {actor}</span>}
      </p>
      <div class="pairs">
        {changesOf(event).map((it) => (
          <code key={it}>{it}</code>
        ))}
      </div>
    </div>
  );
}
