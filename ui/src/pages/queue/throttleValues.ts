// The setting `throttles` as the texts of its fields, and back.

import type { Schemas } from "../../api/client";
import type { Values } from "../../components/form";
import { DURATION, withUnit } from "../../components/units";
import { limitText } from "../Throttles";

type Limit = Schemas["ThrottleLimit"];

/** A throttle has either `limits`, or the fields of one limit. */
interface Throttle extends Limit {
  name: string;
  key?: string | string[];
  limits?: Limit[];
  counts?: string;
  when_key_missing?: string;
}

const TENANT = "fairness-key";
export const SCOPES: Record<string, string> = {
  all: "all jobs together",
  tenant: "each tenant",
  header: "each value of a header",
};

/** Lists the throttles of a form. Each value is the prefix of the names of a throttle's fields. */
export const LIST = "throttles";

export const throttlesOf = (value: unknown): Throttle[] => (Array.isArray(value) ? value : []);

/** The texts of a throttle's fields. Without a throttle, those of a new one. */
export function textsOf(it?: Throttle) {
  const key = [it?.key ?? []].flat().join(",");
  const scope = key === "" ? "all" : key === TENANT ? "tenant" : "header";
  return {
    name: it?.name ?? "",
    scope,
    header: scope === "header" ? key : "",
    missing: it?.when_key_missing ?? "shared",
    counts: it?.counts ?? "deliveries",
    limits: (it?.limits ?? [it]).map((limit) => ({
      limit: String(limit?.max_deliveries ?? ""),
      window: withUnit(limit?.window_ms, DURATION),
    })),
  };
}

export function throttlesText(value: unknown): string {
  const texts = throttlesOf(value).map((it) => {
    const { scope, header, counts } = textsOf(it);
    const limits = (it.limits ?? [it]).map(limitText).join(" and ");
    const target = header ? `each value of “${header}”` : SCOPES[scope];
    return `${it.name}: ${counts === "cost" ? "a cost of " : ""}${limits} for ${target}`;
  });
  return texts.join("; ") || "none";
}

/** Undefined if no throttle has changed, and null if the last was removed. */
export function readThrottles(values: Values, initial: unknown): Throttle[] | null | undefined {
  const stored = throttlesOf(initial);
  const throttles = values.all(LIST).map((prefix) => {
    const throttle = readThrottle(values, prefix);
    const old = stored.find((_, index) => prefix === `${LIST}.${index}`);
    // An unchanged throttle keeps its spelling, which a redeclaration compares.
    return old && JSON.stringify(textsOf(old)) === JSON.stringify(textsOf(throttle))
      ? old
      : throttle;
  });
  if (JSON.stringify(throttles) === JSON.stringify(stored)) return undefined;
  return throttles.length > 0 ? throttles : null;
}

function readThrottle(values: Values, prefix: string): Throttle {
  const text = (field: string) => values.text(`${prefix}.${field}`);
  const required = (field: string, advice: string) => {
    if (text(field) === "") throw values.error(`${prefix}.${field}`, `is empty. ${advice}`);
    return text(field);
  };
  const name = required("name", "Enter a name, or remove the throttle.");
  const scope = text("scope");
  if (scope === "header") required("header", "Enter the name of a header.");
  const limits = values
    .all(`${prefix}.limits`)
    .map((it) => readLimit(values, `${it}.limit`, `${it}.window`));
  return {
    name,
    key: { tenant: [TENANT], header: values.list(`${prefix}.header`) }[scope],
    ...(limits.length === 1 ? limits[0] : { limits }),
    counts: text("counts") === "cost" ? "cost" : undefined,
    when_key_missing: text("missing") === "unthrottled" ? "unthrottled" : undefined,
  } as Throttle;
}

/** `limit` and `window` are the names of the two fields. */
export function readLimit(values: Values, limit: string, window: string): Limit {
  const max_deliveries = values.integer(limit, { min: 1 });
  const window_ms = values.integer(window, { units: DURATION, min: 1 });
  if (!max_deliveries) throw values.error(limit, "is empty. Enter a number, such as 10.");
  if (!window_ms) throw values.error(window, "is empty. Enter a duration, such as 1 min.");
  return { max_deliveries, window_ms };
}
