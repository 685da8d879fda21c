// The top tenants of a virtual host, across its queues.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { LowerBound } from "../../components/LowerBound";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded, Warnings } from "../../components/status";
import { type Column, Table } from "../../components/Table";
import { Badge, Link } from "../../components/values";
import * as format from "../../format";
import { setFilters, useFilters } from "../../state/route";
import { TenantSearch, useVhosts } from "./TenantSearch";

type Tenant = Schemas["ListedTenant"];
type CountField = "waiting" | "in_flight" | "completed" | "failed" | "dead_letters";

const SORTS = ["backlog", "wait", "failures"];

export function TenantList() {
  const { vhosts, preferred: vhost } = useVhosts();
  const hint = vhosts.length > 1 ? ". Select another in the menu." : "";
  return (
    <Page
      title="Tenants"
      subtitle={vhost && `Virtual host ${vhost}${hint}`}
      actions={<TenantSearch />}
    >
      {vhost && <Top vhost={vhost} />}
    </Page>
  );
}

function Top({ vhost }: { vhost: string }) {
  const filters = useFilters();
  const sort = SORTS.find((it) => it === filters.sort) ?? "backlog";
  const options = { query: { sort }, everyMs: 4000 };
  const list = useApi("/api/tanda/vhosts/{vhost}/tenants", { vhost }, options);
  return (
    <Loaded from={list}>
      {({ tenants, omitted, since_ms, warnings }) => (
        <>
          <Warnings texts={warnings} />
          <Card flush>
            <Table
              rows={tenants}
              rowKey={(it) => it.key}
              columns={columnsOf(vhost)}
              order={{ sort, reverse: true }}
              onOrder={(it) => setFilters({ sort: it.sort })}
              empty={
                <Empty icon="tenant" title="No tenant has had jobs">
                  The sender of a job names its tenant.
                </Empty>
              }
              note={[
                omitted > 0 && `The list omits ${format.plural(omitted, "tenant")}. `,
                "The wait is the 95th percentile of the last hour. ",
                format.countedSince(since_ms),
              ]}
            />
          </Card>
        </>
      )}
    </Loaded>
  );
}

function columnsOf(vhost: string): Column<Tenant>[] {
  const count = (label: string, field: CountField, sort?: string) => ({
    label,
    sort,
    numeric: true,
    minor: !sort,
    cell: (it: Tenant) => <TenantCount tenant={it} field={field} />,
  });
  return [
    {
      label: "Tenant",
      cell: ({ key, paused }) => (
        <>
          {key ? <Link to={["tenants", vhost, key]} /> : <em>no tenant</em>}{" "}
          {paused && <Badge tone="warning">paused</Badge>}
        </>
      ),
    },
    count("Backlog", "waiting", "backlog"),
    count("In flight", "in_flight"),
    {
      label: "Wait",
      sort: "wait",
      numeric: true,
      cell: ({ wait, oldest_wait_ms: ms }) => (
        <>
          {format.percentile(wait.last_hour.p95_ms)}
          {ms > 0 && <p class="muted small">oldest {format.duration(ms)}</p>}
        </>
      ),
    },
    count("Completed", "completed"),
    count("Failures", "failed", "failures"),
    count("Dead letters", "dead_letters"),
  ];
}

function TenantCount({ tenant, field }: { tenant: Tenant; field: CountField }) {
  const countsDeliveries = field === "completed" || field === "failed";
  const isPartial = countsDeliveries ? tenant.partial_counts : tenant.partial_backlog;
  return <LowerBound value={tenant[field]} isPartial={isPartial} />;
}
