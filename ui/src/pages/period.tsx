// The period that a page's charts cover, and its events.

import type { ComponentChildren } from "preact";
import { useApi } from "../api/polling";
import type { Mark } from "../components/Chart";
import * as format from "../format";
import { setFilters, useFilters } from "../state/route";
import { textOf } from "./events/text";

export const [TEN_MINUTES, HOUR, DAY] = [600, 3600, 86_400];
const LABELS = { [TEN_MINUTES]: "Last 10 minutes", [HOUR]: "Last hour", [DAY]: "Last day" };
const MARKS_MAX = 200;

/** The seconds that the URL selects. The first of `ages` is the default. */
export function useAge(ages: number[]): number {
  const { age } = useFilters();
  return ages.find((it) => String(it) === age) ?? ages[0] ?? HOUR;
}

export function useMarks(query: { age: number; vhost?: string; queue?: string }): Mark[] {
  const options = { query: { ...query, limit: MARKS_MAX }, everyMs: 10_000 };
  const { data } = useApi("/api/tanda/events", {}, options);
  return data?.events.map((it) => ({ at_ms: it.at_ms, text: textOf(it) })) ?? [];
}

/** The recent samples, which have a finer resolution, after the older ones that precede them. */
export function joined<T extends { at_ms: number }>(older: T[] = [], recent: T[] = []): T[] {
  const start = recent[0]?.at_ms ?? Number.POSITIVE_INFINITY;
  return [...older.filter((it) => it.at_ms < start), ...recent];
}

export function PeriodBar(props: {
  ages: number[];
  /** The time of the first sample. */
  since?: number;
  /** Links to related pages. */
  children?: ComponentChildren;
}) {
  const age = useAge(props.ages);
  return (
    <div class="period actions">
      <select
        aria-label="Period"
        value={age}
        onChange={(event) => setFilters({ age: event.currentTarget.value })}
      >
        {props.ages.map((it) => (
          <option key={it} value={it}>
            {LABELS[it]}
          </option>
        ))}
      </select>
      <span class="muted small">{props.since && `Charts since ${format.time(props.since)}`}</span>
      {props.children}
    </div>
  );
}
