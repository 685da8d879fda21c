// The values of queue settings as text.

import { messageOf, type Schemas } from "../../api/client";
import type { Values } from "../../components/form";
import * as format from "../../format";

export type Spec = Schemas["SettingSpec"];

/** The units of each numeric type, largest first. */
const UNITS: Record<string, Record<string, number>> = {
  duration: { d: 86_400_000, h: 3_600_000, min: 60_000, m: 60_000, s: 1000, ms: 1 },
  bytes: { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, B: 1 },
  integer: {},
  limit: {},
};

/** The broker stores and reports `tenant-header` as `fairness-key`. */
export const shownName = (name: string) => (name === "fairness-key" ? "tenant-header" : name);

export function byGroup(specs: Spec[]): [string, Spec[]][] {
  const groups = [...new Set(specs.map((it) => it.group))];
  return groups.map((group) => [group, specs.filter((it) => it.group === group)]);
}

/** The exact value, in the form that a field accepts. Empty if there is none. */
export function toText(spec: Pick<Spec, "type">, value: unknown): string {
  if (value == null) return "";
  if (typeof value === "number") {
    const unit = Object.entries(UNITS[spec.type] ?? {}).find(([, size]) => value % size === 0);
    return unit && value ? `${value / unit[1]} ${unit[0]}` : String(value);
  }
  // A text area changes line ends in the same way.
  if (spec.type === "script") return String(value).replace(/\r\n?/g, "\n");
  const text = format.plain(value);
  return text === "" || isJson(spec, text) ? JSON.stringify(value) : text;
}

/** The settings whose fields differ from `initial`. An emptied field is null. */
export function readChanges(specs: Spec[], values: Values, initial: Record<string, unknown> = {}) {
  const changed = specs.filter((it) => values.text(it.name) !== toText(it, initial[it.name]));
  return Object.fromEntries(changed.map((it) => [it.name, parse(it, values.text(it.name))]));
}

/** Null for an empty text. */
export function parse(spec: Pick<Spec, "name" | "type">, text: string): unknown {
  if (text === "") return null;
  const units = UNITS[spec.type];
  if (units) {
    const [, digits, unit] = /^(-?\d+) ?([a-zA-Z]*)$/.exec(text.trim()) ?? [];
    const value = Number(digits) * (unit ? Number(units[unit]) : 1);
    if (Number.isSafeInteger(value)) return value;
    const names = Object.keys(units).join(", ");
    throw new Error(
      `“${text}” is not a valid ${spec.name}: use a whole number${names && ` with one of the units ${names}`}.`,
    );
  }
  try {
    return isJson(spec, text) ? JSON.parse(text) : text;
  } catch (error) {
    throw new Error(`The field “${shownName(spec.name)}” is not valid JSON: ${messageOf(error)}`);
  }
}

/** Quotes allow any name, such as the default exchange's empty one. */
function isJson({ type }: Pick<Spec, "type">, text: string): boolean {
  return (
    type === "flag" ||
    type === "throttles" ||
    (type === "key" && text.startsWith("[")) ||
    (type === "queue" && /^(true|false)$/.test(text)) ||
    (type !== "script" && text.startsWith('"'))
  );
}
