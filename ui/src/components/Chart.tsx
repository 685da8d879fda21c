// A time series chart. Its legend shows the newest values, or those under the pointer.

import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import * as format from "../format";
import { systemTheme, theme } from "../state/preferences";

export interface Series<T> {
  label: string;
  /** A variable of the theme. */
  color: string;
  value(sample: T): number;
}

interface Props<T> {
  label: string;
  /** Must be a constant, because the chart is rebuilt when it changes. */
  series: Series<T>[];
  samples: T[];
  stacked?: boolean;
  unit(value: number): string;
}

const HEIGHT = 190;
const SPAN_SECONDS_MIN = 10;
const clock = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });

export function Chart<T extends { at_ms: number }>(props: Props<T>) {
  const { series, samples, stacked = false } = props;
  const element = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot>();
  const [pointed, setPointed] = useState<number | null>(null);

  useEffect(() => {
    const parent = element.current;
    if (!parent) return;
    const options = optionsOf(parent, series, stacked);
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
  }, [series, stacked]);

  useEffect(() => {
    const lines = series.map((_, index) => {
      const summed = series.slice(stacked ? 0 : index, index + 1);
      return samples.map((sample) => summed.reduce((sum, it) => sum + it.value(sample), 0));
    });
    plot?.setData([samples.map((sample) => sample.at_ms / 1000), ...lines.reverse()]);
  }, [plot, series, samples, stacked]);

  const sample = samples.at(pointed ?? -1);
  return (
    <figure class="chart" aria-label={props.label}>
      <ul class="legend">
        {series.map((it) => (
          <li key={it.label}>
            <span class="legend-label">
              <i style={{ background: `var(--${it.color})` }} />
              {it.label}
            </span>
            <strong>{sample ? props.unit(it.value(sample)) : "–"}</strong>
          </li>
        ))}
      </ul>
      <div ref={element} class="plot" />
    </figure>
  );
}

function optionsOf<T>(parent: HTMLElement, series: Series<T>[], stacked: boolean): uPlot.Options {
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
    points: { show: (self: uPlot) => self.data[0].length === 1, fill: color(it.color) },
  }));
  return {
    width: parent.clientWidth,
    height: HEIGHT,
    padding: [10, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false } },
    series: [{}, ...lines],
    bands: stacked ? lines.slice(1).map((_, index) => ({ series: [index + 1, index + 2] })) : [],
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const end = times[times.length - 1] ?? Date.now() / 1000;
          return [Math.min(times[0] ?? end, end - SPAN_SECONDS_MIN), end];
        },
      },
      y: { range: (_, __, max) => [0, Math.max((max ?? 0) * 1.1, 4)] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map((at) => clock.format(at * 1000)),
      },
      {
        ...axis,
        size: 40,
        space: 36,
        grid: { stroke: color("line"), width: 1 },
        values: (_, ticks) => ticks.map(format.compact),
      },
    ],
  };
}
