// A time series chart. Its legend shows the newest values, or those under the pointer.

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import * as format from "../format";
import { systemTheme, theme } from "../state/preferences";

export interface Series<T> {
  label: string;
  /** A variable of the theme. */
  color: string;
  /** The legend leaves out a series that has no value in any sample. */
  value(sample: T): number | null | undefined;
  /** The legend also leaves the series out while all its values are 0. */
  rare?: boolean;
  /** Many samples have no value, so each value gets a dot. */
  sparse?: boolean;
  /** A second line for the legend, about all samples. */
  summary?(samples: T[]): string;
}

export interface Mark {
  at_ms: number;
  text: string;
}

export interface Timeline<T> {
  samples: T[];
  /** The longest regular time between two samples. */
  stepMs: number;
  marks: Mark[];
}

/** The vertical axis. */
export interface Axis {
  /** The axis reaches at least this value. */
  top: number;
  tick(value: number): string;
}

interface Props<T> extends Timeline<T> {
  label: string;
  /** Must be a constant, because the chart is rebuilt when it changes. */
  series: Series<T>[];
  stacked?: boolean;
  /** Must be a constant too. */
  axis?: Axis;
  /** The legend starts with the sum of the series. */
  total?: boolean;
  unit(value: number): string;
}

const HEIGHT = 190;
const SPAN_SECONDS_MIN = 10;
/** Samples that are further apart are not joined, because the time between them is unknown. */
const GAP_STEPS = 1.5;
const INSET = { top: 10, right: 24, bottom: 28, left: 48 };
const COUNTS: Axis = { top: 4, tick: format.compact };
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });

export function Chart<T extends { at_ms: number }>(props: Props<T>) {
  const { series, samples, stepMs, stacked = false, axis = COUNTS } = props;
  const points = useMemo(() => withGaps(samples, stepMs * GAP_STEPS), [samples, stepMs]);
  const element = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot>();
  const [pointed, setPointed] = useState<number | null>(null);

  useEffect(() => {
    const parent = element.current;
    if (!parent) return;
    const options = optionsOf(parent, { series, stacked, axis });
    options.hooks = { setCursor: [(self) => setPointed(self.cursor.idx ?? null)] };
    const created = new uPlot(options, [[], ...series.map(() => [])], parent);
    setPlot(created);
    const resize = new ResizeObserver(() => {
      created.setSize({ width: parent.clientWidth, height: HEIGHT });
    });
    resize.observe(parent);
    const redraw = () => created.redraw();
    const unsubscribe = theme.subscribe(redraw);
    systemTheme.addEventListener("change", redraw);
    return () => {
      systemTheme.removeEventListener("change", redraw);
      unsubscribe();
      resize.disconnect();
      created.destroy();
    };
  }, [series, stacked, axis]);

  useEffect(() => {
    const lines = series.map((it, index) => {
      // In a stack, the line below hides that of an unused series.
      const summed = stacked ? series.slice(0, index + 1) : usedOf([it], samples);
      return points.map(({ sample }) => sumOf(summed, sample));
    });
    plot?.setData([points.map((it) => it.at_ms / 1000), ...lines.reverse()]);
  }, [plot, series, samples, points, stacked]);

  const point = points.at(pointed ?? -1);
  return (
    <figure class="chart" aria-label={props.label}>
      <Legend {...props} sample={point?.sample} />
      <div class="plot-frame">
        <div ref={element} class="plot" />
        <Marks {...props} />
      </div>
      {pointed !== null && point && <time class="muted small">{format.time(point.at_ms)}</time>}
    </figure>
  );
}

function Marks({ samples, marks }: Timeline<{ at_ms: number }>) {
  const [first, last] = [samples[0], samples.at(-1)];
  if (!first || !last) return null;
  const [start, end] = rangeOf(first.at_ms / 1000, last.at_ms / 1000);
  const inset = Object.values(INSET)
    .map((it) => `${it}px`)
    .join(" ");
  // An event can be newer than the last sample.
  const leftOf = (it: Mark) => `${Math.min((it.at_ms / 1000 - start) / (end - start), 1) * 100}%`;
  return (
    <div class="marks" style={{ inset }}>
      {marks
        .filter((it) => it.at_ms / 1000 >= start)
        .map((it, index) => (
          <span
            key={index}
            role="img"
            title={`${format.time(it.at_ms)} · ${it.text}`}
            style={{ left: leftOf(it) }}
          />
        ))}
    </div>
  );
}

function rangeOf(first: number | undefined, end = Date.now() / 1000): [number, number] {
  return [Math.min(first ?? end, end - SPAN_SECONDS_MIN), end];
}

function Legend<T>({ series, samples, sample, total, unit }: Props<T> & { sample?: T | null }) {
  const text = (summed: Series<T>[]) => {
    const sum = sumOf(summed, sample);
    return sum === null ? "–" : unit(sum);
  };
  const used = usedOf(series, samples);
  return (
    <ul class="legend">
      {total && (
        <li class="legend-total">
          <span class="legend-label">Total</span>
          <strong>{text(series)}</strong>
        </li>
      )}
      {(used.length > 0 ? used : series.filter((it) => !it.rare)).map((it) => (
        <li key={it.label}>
          <span class="legend-label">
            <i style={{ background: `var(--${it.color})` }} />
            {it.label}
          </span>
          <strong>{text([it])}</strong>
          {it.summary && <span class="muted small">{it.summary(samples)}</span>}
        </li>
      ))}
    </ul>
  );
}

function usedOf<T>(series: Series<T>[], samples: T[]): Series<T>[] {
  return series.filter(({ value, rare }) =>
    samples.some((it) => (rare ? value(it) : value(it) != null)),
  );
}

/** Null if none of the series has a value. */
function sumOf<T>(series: Series<T>[], sample?: T | null): number | null {
  const values = sample ? series.flatMap((it) => it.value(sample) ?? []) : [];
  return values.length > 0 ? values.reduce((sum, it) => sum + it) : null;
}

function withGaps<T extends { at_ms: number }>(samples: T[], gapMs: number) {
  return samples.flatMap((sample, index): { at_ms: number; sample: T | null }[] => {
    const point = { at_ms: sample.at_ms, sample };
    const sinceMs = sample.at_ms - (samples[index - 1] ?? sample).at_ms;
    return sinceMs > gapMs ? [{ at_ms: sample.at_ms - sinceMs / 2, sample: null }, point] : [point];
  });
}

function optionsOf<T>(
  parent: HTMLElement,
  { series, stacked, axis: vertical }: { series: Series<T>[]; stacked: boolean; axis: Axis },
): uPlot.Options {
  // A canvas cannot read CSS variables, so the element resolves them for each drawing.
  const color =
    (name: string, alpha = 1) =>
    () => {
      parent.style.color = `var(--${name})`;
      return getComputedStyle(parent).color.replace(")", `, ${alpha})`);
    };
  const axis = {
    stroke: color("muted"),
    font: `11px ${getComputedStyle(parent).fontFamily}`,
    ticks: { show: false },
  };
  // The first series is drawn last, so it stays visible where the lines coincide.
  const lines = series.toReversed().map((it) => ({
    stroke: color(it.color),
    fill: stacked ? color(it.color, 0.22) : undefined,
    width: stacked ? 1.25 : 1.75,
    // A single sample has no line yet.
    points: {
      show: (self: uPlot) => it.sparse || self.data[0].length === 1,
      fill: color(it.color),
      size: 4,
    },
  }));
  return {
    width: parent.clientWidth,
    height: HEIGHT,
    padding: [INSET.top, INSET.right, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    series: [{}, ...lines],
    bands: stacked ? lines.slice(1).map((_, index) => ({ series: [index + 1, index + 2] })) : [],
    scales: {
      x: { range: ({ data: [times] }) => rangeOf(times[0], times[times.length - 1]) },
      y: { range: (_, __, max) => [0, Math.max((max ?? 0) * 1.1, vertical.top)] },
    },
    axes: [
      {
        ...axis,
        size: INSET.bottom,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((at) => clock.format(at * 1000)),
      },
      {
        ...axis,
        size: INSET.left,
        space: 36,
        grid: { stroke: color("line"), width: 1 },
        values: (_, ticks) => ticks.map(vertical.tick),
      },
    ],
  };
}
