import { type Schemas, send } from "../../api/client";
import { itemsOf, useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input, Select, TextArea, VhostSelect } from "../../components/fields";
import type { Values } from "../../components/form";
import { Card, Page } from "../../components/layout";
import { Empty, Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Pairs } from "../../components/values";
import { href } from "../../state/route";
import { account } from "../../state/session";
import { scoped, useVhostColumn } from "../scope";

type Policy = Schemas["Policy"];
type Kind = typeof REGULAR | typeof OPERATOR;

const QUEUES = ["queues", "classic_queues", "quorum_queues", "fila_queues"];
const REGULAR = {
  title: "Policies",
  noun: "policy",
  all: "/api/policies",
  ofVhost: "/api/policies/{vhost}",
  one: "/api/policies/{vhost}/{name}",
  targets: [...QUEUES, "exchanges", "all"],
  purpose: "A policy gives matching queues limits, fairness or throttles without changing clients.",
} as const;
const OPERATOR = {
  title: "Operator policies",
  noun: "operator policy",
  all: "/api/operator-policies",
  ofVhost: "/api/operator-policies/{vhost}",
  one: "/api/operator-policies/{vhost}/{name}",
  targets: QUEUES,
  purpose: "An operator policy sets limits that policies and clients cannot raise.",
} as const;

export function Policies() {
  return (
    <Page
      title="Policies"
      subtitle="Of the policies that match a name, the one with the highest priority applies."
    >
      <PolicyTable kind={REGULAR} mayEdit />
      <PolicyTable kind={OPERATOR} mayEdit={Boolean(account().is_administrator)} />
    </Page>
  );
}

function PolicyTable({ kind, mayEdit }: { kind: Kind; mayEdit: boolean }) {
  const { path, params } = scoped(kind.all, kind.ofVhost);
  const list = useApi(path, params, { everyMs: 10_000 });
  const vhostColumn = useVhostColumn();
  return (
    <Card title={kind.title} aside={mayEdit && <Edit kind={kind} />} flush>
      <Loaded from={list}>
        {(data) => (
          <Table<Policy>
            rows={itemsOf(data)}
            rowKey={(it) => href(it.vhost ?? "", it.name)}
            columns={[
              { label: "Name", cell: (it) => <span class="name">{it.name}</span> },
              vhostColumn,
              { label: "Pattern", cell: (it) => <code>{it.pattern}</code> },
              { label: "Applies to", minor: true, cell: appliesTo },
              { label: "Priority", minor: true, cell: (it) => it.priority },
              { label: "Definition", minor: true, cell: (it) => <Pairs of={it.definition} /> },
              mayEdit && {
                label: "",
                cell: (it) =>
                  (account().is_administrator || !hasScript(it)) && (
                    <>
                      <Edit kind={kind} policy={it} />
                      <Delete kind={kind} policy={it} />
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

function hasScript({ definition }: Policy): boolean {
  return "on-enqueue" in definition || "on-failure" in definition;
}

function appliesTo(policy: Policy): string {
  const types = policy["queue-types"];
  return policy["apply-to"] + (types ? ` (queue types: ${types.join(", ") || "none"})` : "");
}

function Edit({ kind, policy }: { kind: Kind; policy?: Policy }) {
  const run = async (values: Values) => {
    const vhost = policy?.vhost ?? values.text("vhost");
    const name = policy?.name ?? values.text("name");
    const body = {
      name,
      pattern: values.text("pattern"),
      "apply-to": values.text("apply-to"),
      "queue-types": policy?.["queue-types"],
      priority: values.number("priority") ?? 0,
      definition: values.object("definition"),
    };
    await send("put", kind.one, { vhost, name }, { body });
    return `The ${kind.noun} was saved.`;
  };
  const label = policy ? "Edit" : `Add ${kind.noun}`;
  const targets = [...new Set([...kind.targets, policy?.["apply-to"] ?? "queues"])];
  return (
    <Action label={label} submit="Save" title={policy ? `Edit ${policy.name}` : label} run={run}>
      {!policy && (
        <div class="fields">
          <Input name="name" label="Name" required />
          <VhostSelect />
        </div>
      )}
      <Input
        name="pattern"
        label="Pattern"
        hint="A regular expression over names."
        placeholder="^orders\."
        initial={policy?.pattern}
        required
      />
      <div class="fields">
        <Select
          name="apply-to"
          label="Applies to"
          hint="Only fila_queues applies every key to queues of the type fila, and matches their dead-letter queues."
          options={targets}
          initial={policy?.["apply-to"]}
        />
        <Input name="priority" label="Priority" type="number" initial={policy?.priority ?? 0} />
      </div>
      {policy?.["queue-types"] && <p>Saving keeps the queue types of this policy.</p>}
      <TextArea
        name="definition"
        label="Definition"
        hint="It applies to existing queues at once. A length limit or a TTL can remove messages."
        placeholder={kind === REGULAR ? '{"fairness-key": "tenant"}' : '{"max-length": 100000}'}
        initial={policy && JSON.stringify(policy.definition, null, 2)}
        rows={7}
        required
      />
    </Action>
  );
}

function Delete({ kind, policy: { vhost, name } }: { kind: Kind; policy: Policy }) {
  const run = async () => {
    await send("delete", kind.one, { vhost: vhost ?? "", name });
    return `The ${kind.noun} was deleted.`;
  };
  return (
    <Action label="Delete" title={`Delete ${name}?`} run={run} danger>
      <p>Its settings stop applying at once. Another policy that matches may apply instead.</p>
    </Action>
  );
}
