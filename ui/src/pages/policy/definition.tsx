// The fields of a policy's definition, from the table of settings.

import { TextArea } from "../../components/fields";
import type { Values } from "../../components/form";
import { account } from "../../state/session";
import { SettingGroups } from "../queue/SettingField";
import { readChanges, type Spec } from "../queue/settingValues";
import { type Kind, REGULAR } from "./kinds";

type Definition = Record<string, unknown>;

const OTHERS = "Other keys";
/** The table covers only queues. */
const ALTERNATE_EXCHANGE: Spec = {
  name: "alternate-exchange",
  group: "Exchanges",
  help: "Messages that match no binding go to this exchange.",
  type: "text",
  accepts: "a name",
  choices: [],
  defaults: {},
  argument: null,
  fixed: false,
  operator_key: false,
  source_only: false,
};

/** The settings that the account may put into a policy of this kind. */
export function keysOf(kind: Kind, specs: Spec[]): Spec[] {
  return [...specs, ALTERNATE_EXCHANGE]
    .filter((it) => (kind === REGULAR ? !it.fixed : it.operator_key))
    .filter((it) => it.type !== "script" || account().is_administrator);
}

export function DefinitionFields({ keys, stored }: { keys: Spec[]; stored: Definition }) {
  const others = Object.entries(stored).filter(([name]) => !keys.some((it) => it.name === name));
  return (
    <>
      <SettingGroups specs={keys} values={stored} />
      <details class="setting-group" open={others.length > 0}>
        <summary>JSON</summary>
        <div class="stack">
          <TextArea
            name={OTHERS}
            label={OTHERS}
            hint="A JSON object with further keys, such as RabbitMQ's ha-mode."
            initial={others.length ? JSON.stringify(Object.fromEntries(others), null, 2) : ""}
            rows={4}
          />
        </div>
      </details>
    </>
  );
}

/** An unchanged field keeps the stored value in its original form. */
export function readDefinition(values: Values, keys: Spec[], stored: Definition): Definition {
  const edited = { ...stored, ...readChanges(keys, values, stored) };
  const definition = values.object(OTHERS);
  for (const { name } of keys.filter((it) => edited[it.name] != null)) {
    if (name in definition) throw new Error(`${name} has two values. Remove it from “${OTHERS}”.`);
    definition[name] = edited[name];
  }
  return definition;
}
