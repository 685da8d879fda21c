// The values of queue settings as text.

import type { Schemas } from "../../api/client";
import type { Values } from "../../components/form";
import { BYTES, COUNT, DURATION, type Units, withUnit } from "../../components/units";
import * as format from "../../format";
import { readThrottles, throttlesText } from "./throttleValues";

export type Spec = Schemas["SettingSpec"];

const UNITS: Record<string, Units> = {
  duration: DURATION,
  bytes: BYTES,
  integer: COUNT,
  limit: COUNT,
};

/** The broker stores and reports `tenant-header` as `fairness-key`. */
export const shownName = (name: string) => (name === "fairness-key" ? "tenant-header" : name);

export function byGroup(specs: Spec[]): [string, Spec[]][] {
  const groups = [...new Set(specs.map((it) => it.group))];
  return groups.map((group) => [group, specs.filter((it) => it.group === group)]);
}

/** The exact value, as its field shows it. Empty if there is none. */
export function toText(spec: Spec, value: unknown): string {
  if (value == null) return "";
  if (typeof value === "number") return withUnit(value, UNITS[spec.type] ?? COUNT);
  if (spec.type === "throttles") return throttlesText(value);
  // A text area changes line ends in the same way.
  if (spec.type === "script") return String(value).replace(/\r\n?/g, "\n");
  const text = format.plain(value);
  return text === "" || isJson(spec, text) ? JSON.stringify(value) : text;
}

/** The settings whose fields differ from `initial`. An emptied field is null. */
export function readChanges(specs: Spec[], values: Values, initial: Record<string, unknown> = {}) {
  const entries = specs.map((it) => [it.name, readChange(it, values, initial[it.name])] as const);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

/** Undefined if the field has not changed. */
function readChange(spec: Spec, values: Values, initial: unknown): unknown {
  if (spec.type === "throttles") return readThrottles(values, initial);
  const text = values.text(spec.name);
  if (text === toText(spec, initial)) return undefined;
  if (text === "") return null;
  if (spec.type === "script") return values.exact(spec.name);
  const units = UNITS[spec.type];
  if (units) return values.integer(spec.name, { units });
  return isJson(spec, text) ? values.json(spec.name) : text;
}

/** Quotes allow any name, such as the default exchange's empty one. */
function isJson({ type }: Spec, text: string): boolean {
  return (
    type === "flag" ||
    (type === "key" && text.startsWith("[")) ||
    (type === "queue" && /^(true|false)$/.test(text)) ||
    (type !== "script" && text.startsWith('"'))
  );
}
