import { Input, Select, TextArea } from "../../components/fields";
import { byGroup, type Spec, shownName, toText } from "./settingValues";
import { ThrottleFields } from "./ThrottleFields";

const EXAMPLES: Record<string, string> = {
  duration: "500ms, 30s or 2h",
  bytes: "64MiB",
  limit: "5, or -1 for no limit",
  key: "fairness-key for the tenant, header:account, or both with a comma between",
};

/** The fields of many settings. A group starts open if one of its settings has a value. */
export function SettingGroups(props: {
  specs: Spec[];
  values?: Record<string, unknown>;
  fallbackOf?(spec: Spec): unknown;
}) {
  const { specs, values = {}, fallbackOf } = props;
  return byGroup(specs).map(([group, members]) => (
    <details key={group} class="setting-group" open={members.some((it) => it.name in values)}>
      <summary>{group}</summary>
      <div class="stack">
        {members.map((it) => (
          <SettingField
            key={it.name}
            spec={it}
            value={values[it.name]}
            fallback={fallbackOf?.(it)}
          />
        ))}
      </div>
    </details>
  ));
}

/** The form field of a setting. `fallback` is the value that applies while the field is empty. */
export function SettingField({
  spec,
  value,
  fallback,
}: {
  spec: Spec;
  value?: unknown;
  fallback?: unknown;
}) {
  const example = EXAMPLES[spec.type];
  const props = {
    name: spec.name,
    label: shownName(spec.name),
    hint: spec.help.replaceAll("`", "") + (example ? ` Example: ${example}.` : ""),
    initial: toText(spec, value),
    placeholder: fallback == null ? "not set" : `not set (${toText(spec, fallback)})`,
  };
  // A stored value that the table does not list must survive an edit.
  const options = (choices: string[]) => [...new Set(["", ...choices, props.initial])];
  switch (spec.type) {
    case "flag":
      return <Select {...props} options={options(["true", "false"])} />;
    case "choice":
      return <Select {...props} options={options(spec.choices)} />;
    case "throttles":
      return <ThrottleFields hint={props.hint} stored={value} />;
    case "script":
      return <TextArea {...props} rows={6} />;
    default:
      return <Input {...props} />;
  }
}
