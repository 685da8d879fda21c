import type { ExchangeInfo } from "../../api/objects";
import { useApi } from "../../api/polling";
import { Card, Page } from "../../components/layout";
import { PagedTable } from "../../components/PagedTable";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Badge, Count, Pairs, Stat, Time } from "../../components/values";
import * as format from "../../format";
import { Bind, bindingColumns, bindingKey } from "../Bindings";
import { Publish } from "../Publish";
import { DeleteExchange } from "./DeleteExchange";
import { RouteTester } from "./RouteTester";

type Id = { vhost: string; name: string };

export function Exchange(id: Id) {
  const { vhost, name } = id;
  const exchange = useApi("/api/exchanges/{vhost}/{name}", id);
  const access = useApi("/api/tanda/vhosts/{vhost}/access/{name}", id, { everyMs: 0 }).data;
  const { data } = exchange;
  const mayBind = Boolean(access?.read) && name !== "amq.default";
  const actions = data && (
    <>
      {mayBind && <Bind vhost={vhost} source={name} />}
      {access?.write && !data.internal && <Publish vhost={vhost} exchange={name} />}
      {access?.configure && !name.startsWith("amq.") && <DeleteExchange {...id} />}
    </>
  );
  return (
    <Page
      title={name}
      parent={["Exchanges", "exchanges"]}
      subtitle={data && <Traits exchange={data} />}
      actions={actions}
    >
      <Loaded from={exchange}>
        {({ message_stats: stats, unroutable }) => (
          <>
            <div class="card stats">
              <Stat label="Published" value={format.rate(stats?.publish_in_details?.rate)} />
              <Stat label="Routed" value={format.rate(stats?.publish_out_details?.rate)} />
              <Stat label="Published since startup" value={format.count(stats?.publish_in ?? 0)} />
              <Stat label="Unroutable since startup" value={format.count(unroutable?.count ?? 0)} />
            </div>
            <div class="columns">
              <RouteTester {...id} />
              <Card title="Recent keys that matched no binding" flush>
                <Table
                  rows={unroutable?.recent_keys ?? []}
                  rowKey={(it) => it.key}
                  columns={[
                    { label: "Routing key", cell: (it) => <code>{it.key}</code> },
                    { label: "Messages", numeric: true, cell: (it) => <Count value={it.count} /> },
                    {
                      label: "Last seen",
                      numeric: true,
                      cell: (it) => <Time at={it.last_at_ms} />,
                    },
                  ]}
                  empty={<Empty icon="ok" title="No keys to show" />}
                />
              </Card>
            </div>
            <PagedTable
              title="Bindings"
              path="/api/exchanges/{vhost}/{name}/bindings/source"
              params={id}
              noun="binding"
              columns={bindingColumns(vhost, "destination", mayBind)}
              rowKey={bindingKey}
              empty={<Empty icon="exchange" title="No bindings" />}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Traits({ exchange }: { exchange: ExchangeInfo }) {
  return (
    <div class="badges">
      <Badge>virtual host {exchange.vhost}</Badge>
      <Badge>{exchange.type}</Badge>
      <Badge>{exchange.durable ? "durable" : "transient"}</Badge>
      {exchange.internal && <Badge>internal</Badge>}
      {exchange.auto_delete && <Badge>auto-delete</Badge>}
      {exchange.policy && <Badge tone="info">policy {exchange.policy}</Badge>}
      {Object.keys(exchange.arguments ?? {}).length > 0 && <Pairs of={exchange.arguments} />}
    </div>
  );
}
