import type { Schemas } from "../../api/client";
import { shownName } from "../queue/settingValues";
import { withoutCode } from "./findings";

type Event = Schemas["Event"];

/** The most events that the broker returns. */
export const EVENTS_MAX = 1000;

export function changesOf({ changes }: Event): string[] {
  return changes.map(
    (it) => `${shownName(it.name)}: ${it.before ?? "default"} → ${it.after ?? "default"}`,
  );
}

export function textOf(event: Event): string {
  const { queue, fairness_key, summary, actor } = event;
  const text = withoutCode(summary);
  const parts = [queue, fairness_key, text, ...changesOf(event), actor && `by ${actor}`];
  return parts.filter(Boolean).join(" · ");
}
