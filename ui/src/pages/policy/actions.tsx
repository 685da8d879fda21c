// Sets or deletes a policy, after a preview of the queues and exchanges that the change affects.

import { type Schemas, send } from "../../api/client";
import { Input, Select } from "../../components/fields";
import type { Values } from "../../components/form";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import { Table } from "../../components/Table";
import { Count } from "../../components/values";
import * as format from "../../format";
import { scope, vhostNames } from "../../state/preferences";
import { useStore } from "../../state/store";
import { Losses } from "../Losses";
import type { Spec } from "../queue/settingValues";
import { DefinitionFields, keysOf, readDefinition } from "./definition";
import { type Kind, maySet, type Policy } from "./kinds";

export function EditPolicy({
  kind,
  specs,
  policy,
}: {
  kind: Kind;
  specs: Spec[];
  policy?: Policy;
}) {
  const vhosts = useStore(vhostNames).filter((it) => maySet(kind, it));
  if (!policy && vhosts.length === 0) return null;
  const keys = keysOf(kind, specs);
  const stored = policy?.definition ?? {};
  const plan = async (values: Values) => {
    const vhost = policy?.vhost ?? values.text("vhost");
    const name = policy?.name ?? values.text("name");
    const body = {
      name,
      pattern: values.text("pattern"),
      "apply-to": values.text("apply-to"),
      "queue-types": policy?.["queue-types"],
      priority: values.number("priority") ?? 0,
      definition: readDefinition(values, keys, stored),
    };
    return planOf(await send("post", kind.trySet, { vhost, name }, { body }), async () => {
      await send("put", kind.one, { vhost, name }, { body, only: policy ? "present" : "absent" });
      return `The ${kind.noun} was saved.`;
    });
  };
  const label = policy ? "Edit" : `Add ${kind.noun}`;
  return (
    <PlannedAction
      label={label}
      submit="Save"
      title={policy ? `Edit ${policy.name}` : label}
      plan={plan}
    >
      {!policy && (
        <div class="fields">
          <Input name="name" label="Name" required />
          <Select name="vhost" label="Virtual host" options={vhosts} initial={scope.value} />
        </div>
      )}
      <MatchingFields kind={kind} policy={policy} />
      <DefinitionFields keys={keys} stored={stored} />
    </PlannedAction>
  );
}

function MatchingFields({ kind, policy }: { kind: Kind; policy?: Policy }) {
  return (
    <>
      <Input
        name="pattern"
        label="Pattern"
        hint="A regular expression over names."
        placeholder="^orders\."
        initial={policy?.pattern}
        required={policy?.pattern !== ""}
      />
      <div class="fields">
        <Select
          name="apply-to"
          label="Applies to"
          hint="Only fila_queues applies every key to queues of the type fila, and matches their dead-letter queues."
          options={[...new Set([...kind.targets, policy?.["apply-to"] ?? "queues"])]}
          initial={policy?.["apply-to"]}
        />
        <Input name="priority" label="Priority" type="number" initial={policy?.priority ?? 0} />
      </div>
      {policy?.["queue-types"] && <p>Saving keeps the queue types of this policy.</p>}
    </>
  );
}

export function DeletePolicy({ kind, policy }: { kind: Kind; policy: Policy }) {
  const id = { vhost: policy.vhost ?? "", name: policy.name };
  const plan = async () =>
    planOf(await send("post", kind.tryClear, id), async () => {
      await send("delete", kind.one, id);
      return { notice: `The ${kind.noun} was deleted.`, page: ["policies"] };
    });
  return <PlannedAction label="Delete" title={`Delete ${id.name}?`} plan={plan} danger />;
}

function planOf(dryRun: Schemas["PolicyDryRun"], run: Plan["run"]): Plan {
  const { queues, queue_count, exchanges, exchange_count, losses, hidden_queues: hidden } = dryRun;
  const effects = (
    <>
      <Affected noun="Queue" rows={queues} count={queue_count} />
      <Affected noun="Exchange" rows={exchanges} count={exchange_count} />
      {queue_count + exchange_count === 0 && (
        <p>
          The change affects <strong>nothing</strong>. No queue or exchange that you may see
          matches, or other policies take precedence.
        </p>
      )}
      <Losses losses={losses} hidden={hidden} />
    </>
  );
  return { effects, run, danger: losses.length + hidden > 0 };
}

/** The names are no links, because leaving the page would discard the form. */
function Affected(props: {
  noun: "Queue" | "Exchange";
  rows: (Schemas["AffectedExchange"] & { messages?: number })[];
  count: number;
}) {
  const { noun, rows, count } = props;
  if (count === 0) return null;
  const name = (text: string | null) => (text ? <p>{text}</p> : <span class="muted">none</span>);
  return (
    <>
      <div class="affected">
        <Table
          rows={rows}
          rowKey={(it) => it.name}
          columns={[
            { label: noun, cell: (it) => <span class="name">{it.name}</span> },
            { label: "Policy now", minor: true, cell: (it) => name(it.policy_before) },
            { label: "Policy after", cell: (it) => name(it.policy_after) },
            noun === "Queue" && {
              label: "Jobs",
              numeric: true,
              cell: (it) => <Count value={it.messages} />,
            },
          ]}
          empty={null}
        />
      </div>
      <p>
        The change affects <strong>{format.plural(count, noun.toLowerCase())}</strong>.
        {count > rows.length && ` The table shows the first ${rows.length}.`}
      </p>
    </>
  );
}
