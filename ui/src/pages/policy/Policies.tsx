import { itemsOf, useApi } from "../../api/polling";
import { Card, Page } from "../../components/layout";
import { PolicyLink } from "../../components/links";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Pairs } from "../../components/values";
import { href } from "../../state/route";
import type { Spec } from "../queue/settingValues";
import { scoped, useVhostColumn } from "../scope";
import { DeletePolicy, EditPolicy } from "./actions";
import { appliesTo, type Kind, mayChange, OPERATOR, type Policy, REGULAR } from "./kinds";

export function Policies() {
  const specs = useApi("/api/tanda/queue-settings", {}, { everyMs: 0 }).data?.settings;
  return (
    <Page
      title="Policies"
      subtitle="Of the policies that match a name, the one with the highest priority applies."
    >
      <PolicyTable kind={REGULAR} specs={specs} />
      <PolicyTable kind={OPERATOR} specs={specs} />
    </Page>
  );
}

function PolicyTable({ kind, specs }: { kind: Kind; specs?: Spec[] }) {
  const { path, params } = scoped(kind.all, kind.ofVhost);
  const list = useApi(path, params, { everyMs: 10_000 });
  const vhostColumn = useVhostColumn();
  return (
    <Card title={kind.title} aside={specs && <EditPolicy kind={kind} specs={specs} />} flush>
      <Loaded from={list}>
        {(data) => (
          <Table<Policy>
            rows={itemsOf(data)}
            rowKey={(it) => href(it.vhost ?? "", it.name)}
            columns={[
              {
                label: "Name",
                cell: (it) => (
                  <PolicyLink vhost={it.vhost ?? ""} name={it.name} operator={kind === OPERATOR} />
                ),
              },
              vhostColumn,
              { label: "Pattern", cell: (it) => <code>{it.pattern}</code> },
              { label: "Applies to", minor: true, cell: appliesTo },
              { label: "Priority", minor: true, cell: (it) => it.priority },
              { label: "Definition", minor: true, cell: (it) => <Pairs of={it.definition} /> },
              specs && {
                label: "",
                cell: (it) =>
                  mayChange(kind, it) && (
                    <>
                      <EditPolicy specs={specs} kind={kind} policy={it} />
                      <DeletePolicy kind={kind} policy={it} />
                    </>
                  ),
              },
            ]}
            empty={
              <Empty icon="policy" title={`No ${kind.title.toLowerCase()}`}>
                {kind.purpose}
              </Empty>
            }
          />
        )}
      </Loaded>
    </Card>
  );
}
