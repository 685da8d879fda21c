// A queue's declaration, and each setting with its effective value and source.

import { type Schemas, send } from "../../api/client";
import type { QueueInfo } from "../../api/objects";
import { type Resource, useApi } from "../../api/polling";
import type { Values } from "../../components/form";
import { Card } from "../../components/layout";
import { PolicyLink } from "../../components/links";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import { Loaded } from "../../components/status";
import { Table } from "../../components/Table";
import { Badge, Facts, Link, Pairs, Prose } from "../../components/values";
import { Losses } from "../Losses";
import { SettingField } from "./SettingField";
import { byGroup, readChanges, type Spec, shownName, toText } from "./settingValues";

type Report = Schemas["Settings"];
type GroupProps = { title: string; specs: Spec[]; report: Report };

/** `report` is absent if the account may not inspect the queue. */
export function Settings({
  queue,
  report,
  access,
}: {
  queue: QueueInfo;
  report?: Resource<Report>;
  access?: Schemas["Access"];
}) {
  const table = useApi("/api/tanda/queue-settings", {}, { everyMs: 0 }).data?.settings ?? [];
  const { parent, dead_letter_queue: deadLetters } = report?.data ?? {};
  const groups = byGroup(table.filter((it) => !(parent && it.source_only)));
  return (
    <div class="stack settings">
      <Card title="Arguments and policies">
        <Facts
          rows={[
            report
              ? [
                  "Arguments",
                  report.data && table.length > 0 && (
                    <Pairs of={argumentsOf(queue, table, report.data)} />
                  ),
                ]
              : ["Arguments at creation", <Pairs key="arguments" of={queue.arguments} />],
            ["Policy", queue.policy && <PolicyLink vhost={queue.vhost} name={queue.policy} />],
            [
              "Operator policy",
              queue.operator_policy && (
                <PolicyLink vhost={queue.vhost} name={queue.operator_policy} operator />
              ),
            ],
            ["From policies", <Pairs key="policy" of={queue.effective_policy_definition} />],
            ["Not yet in effect", !report && queue.pending_policy_keys.map(shownName).join(", ")],
            [
              "Dead-letter queue",
              deadLetters && <Link to={["queues", queue.vhost, deadLetters]} />,
            ],
            ["Dead letters of", parent && <Link to={["queues", queue.vhost, parent]} />],
          ]}
        />
      </Card>
      {report && (
        <Loaded from={report}>
          {(data) =>
            groups.map(([title, specs]) => (
              <Group key={title} title={title} specs={specs} report={data} access={access} />
            ))
          }
        </Loaded>
      )}
    </div>
  );
}

/** The API's `arguments` keep the values of the first declaration. */
function argumentsOf(queue: QueueInfo, table: Spec[], report: Report) {
  const own = ownValues(report);
  const entries = Object.entries(queue.arguments ?? {}).map(([argument, declared]) => {
    const spec = table.find((it) => it.argument === argument);
    return [argument, spec ? own[spec.name] : declared];
  });
  return Object.fromEntries(entries.filter(([, value]) => value != null));
}

/** The values that the queue itself has, even where a policy overrides them. */
function ownValues({ settings }: Report): Record<string, unknown> {
  const entries = Object.entries(settings);
  return Object.fromEntries(
    entries.map(([name, it]) => [
      name,
      it.queue_value ?? (it.source === "queue" ? it.value : null),
    ]),
  );
}

function Group({ access, ...props }: GroupProps & { access?: Schemas["Access"] }) {
  const { title, specs, report } = props;
  const editable = specs.filter(
    (it) => !it.fixed && (it.type === "script" ? access?.scripts : access?.configure),
  );
  return (
    <Card title={title} aside={editable.length > 0 && <Edit {...props} specs={editable} />} flush>
      <Table
        rows={specs}
        rowKey={(it) => it.name}
        columns={[
          {
            label: "Setting",
            cell: (it) => (
              <>
                <span class="name">{shownName(it.name)}</span>
                <div class="muted minor">
                  <Prose text={it.help} />
                </div>
              </>
            ),
          },
          { label: "Value", cell: (it) => <Value spec={it} report={report} /> },
          { label: "Source", cell: (it) => <Source spec={it} report={report} /> },
        ]}
        empty={null}
      />
      {specs
        .filter((it) => it.type === "script" && report.settings[it.name]?.value)
        .map((it) => (
          <div key={it.name} class="card-body field">
            <small>{it.name}</small>
            {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
            <pre tabIndex={0}>{toText(it, report.settings[it.name]?.value)}</pre>
          </div>
        ))}
    </Card>
  );
}

function summarize(spec: Spec, value: unknown): string {
  if (value == null) return "not set";
  return spec.type === "script" ? "a script" : toText(spec, value);
}

function Value({ spec, report }: { spec: Spec; report: Report }) {
  const { value, meaning, pending, needs, queue_value: own } = report.settings[spec.name] ?? {};
  return (
    <>
      {value == null ? <span class="muted">not set</span> : summarize(spec, value)}{" "}
      {pending && <Badge tone="warning">pending</Badge>}
      {needs && <Badge tone="warning">no effect</Badge>}
      {needs && <div class="muted">without {needs}</div>}
      {meaning && meaning !== value && spec.type !== "throttles" && (
        <div class="muted">means {meaning}</div>
      )}
      {own != null && <div class="muted">the queue has {summarize(spec, own)}</div>}
    </>
  );
}

function Source({ spec, report }: { spec: Spec; report: Report }) {
  switch (report.settings[spec.name]?.source) {
    case "queue":
      return <Badge tone="ok">queue</Badge>;
    case "policy":
      return (
        <p>
          policy <PolicyLink vhost={report.vhost} name={report.policy ?? ""} />
        </p>
      );
    case "operator_policy":
      return (
        <p>
          operator policy{" "}
          <PolicyLink vhost={report.vhost} name={report.operator_policy ?? ""} operator />
        </p>
      );
    default:
      return <span class="muted">default</span>;
  }
}

/** Edits a group together, because some of its settings are valid only in pairs. */
function Edit({ title, specs, report }: GroupProps) {
  const own = ownValues(report);
  const fallback = (name: string) => (own[name] == null ? report.settings[name]?.value : undefined);
  const plan = async (values: Values): Promise<Plan> => {
    const body = readChanges(specs, values, own);
    const changed = specs.filter((it) => it.name in body);
    if (changed.length === 0) return { effects: <p>No field has changed.</p> };
    const path = "/api/tanda/vhosts/{vhost}/queues/{name}/settings/dry-run";
    const { losses } = await send("post", path, report, { body });
    const run = async () => {
      await send("patch", "/api/tanda/vhosts/{vhost}/queues/{name}/settings", report, { body });
      return "The settings were saved.";
    };
    const change = (it: Spec) => `${summarize(it, own[it.name])} → ${summarize(it, body[it.name])}`;
    const effects = (
      <>
        <Facts rows={changed.map((it) => [shownName(it.name), change(it)])} />
        <Losses losses={losses} />
      </>
    );
    return { effects, run, danger: losses.length > 0 };
  };
  return (
    <PlannedAction label="Edit" submit="Save" title={`${title} of ${report.name}`} plan={plan}>
      <p>An empty field takes the policy's value or the default.</p>
      {specs.map((it) => (
        <SettingField key={it.name} spec={it} value={own[it.name]} fallback={fallback(it.name)} />
      ))}
    </PlannedAction>
  );
}
