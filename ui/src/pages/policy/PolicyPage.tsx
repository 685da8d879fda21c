// The page of one policy: its definition, and the objects that it applies to.

import type { Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { Card, Page } from "../../components/layout";
import { Pager } from "../../components/paging";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Facts, Link, Pairs } from "../../components/values";
import * as format from "../../format";
import { setFilters, useFilters } from "../../state/route";
import { DeletePolicy, EditPolicy } from "./actions";
import { appliesTo, mayChange, OPERATOR, REGULAR } from "./kinds";

const PAGE_SIZE = 50;

export function PolicyPage(props: { vhost: string; name: string; isOperator: boolean }) {
  const { vhost, name } = props;
  const kind = props.isOperator ? OPERATOR : REGULAR;
  const status = useApi(kind.status, { vhost, name }, { everyMs: 10_000 });
  const specs = useApi("/api/tanda/queue-settings", {}, { everyMs: 0 }).data?.settings;
  const policy = status.data?.policy;
  const actions = policy && specs && mayChange(kind, policy) && (
    <>
      <EditPolicy kind={kind} policy={policy} specs={specs} />
      <DeletePolicy kind={kind} policy={policy} />
    </>
  );
  const subtitle = `${kind.noun} in the virtual host ${vhost}`;
  return (
    <Page title={name} parent={["Policies", "policies"]} subtitle={subtitle} actions={actions}>
      <Loaded from={status}>
        {({ policy, without_effect, queues, exchanges }) => (
          <>
            <Card title="Definition">
              <Facts
                rows={[
                  ["Pattern", <code key="pattern">{policy.pattern}</code>],
                  ["Applies to", appliesTo(policy)],
                  ["Priority", policy.priority],
                  ["Keys", <Pairs key="keys" of={policy.definition} />],
                  ["Without effect", without_effect.join(", ")],
                ]}
              />
            </Card>
            {policy["apply-to"] !== "exchanges" && (
              <Targets title="Queues" vhost={vhost} all={queues} />
            )}
            {["all", "exchanges"].includes(policy["apply-to"]) && (
              <Targets title="Exchanges" vhost={vhost} all={exchanges} />
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Targets({
  title,
  vhost,
  all,
}: {
  title: string;
  vhost: string;
  all: Schemas["PolicyStatus"]["queues"];
}) {
  const section = title.toLowerCase();
  const pages = Math.ceil(all.length / PAGE_SIZE);
  const page = Math.max(1, Math.min(Number(useFilters()[`${section}_page`]) || 1, pages));
  const turnTo = (to: number) =>
    to >= 1 && to <= pages ? () => setFilters({ [`${section}_page`]: String(to) }) : undefined;
  return (
    <Card title={title} aside={format.count(all.length)} flush>
      <Table
        rows={all.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE)}
        rowKey={(it) => it.name}
        columns={[
          { label: "Name", cell: (it) => <Link to={[section, vhost, it.name]} /> },
          { label: "Pending", cell: (it) => it.pending.join(", ") },
          { label: "Without effect", cell: (it) => it.without_effect.join(", ") },
        ]}
        empty={<Empty icon="policy" title={`The policy applies to no ${section}`} />}
      />
      <Pager
        label={`Page ${page} of ${pages}`}
        onPrevious={turnTo(page - 1)}
        onNext={turnTo(page + 1)}
      />
    </Card>
  );
}
