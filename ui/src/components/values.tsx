// Small displays of values.

import type { ComponentChildren } from "preact";
import * as format from "../format";
import { href } from "../state/route";

export type Tone = "ok" | "info" | "warning" | "critical";

export function Badge({ tone, children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone ?? ""}`}>{children}</span>;
}

export function Stat(props: {
  label: string;
  value: ComponentChildren;
  tone?: Tone;
  children?: ComponentChildren;
}) {
  return (
    <div class={`stat ${props.tone ?? ""}`}>
      <div class="stat-label">{props.label}</div>
      <div class="stat-value">{props.value}</div>
      {props.children && <div class="muted small">{props.children}</div>}
    </div>
  );
}

/** A bar beside its value. `color` is a variable of the theme. */
export function Bar(props: { fraction: number; color?: string; children?: ComponentChildren }) {
  const width = `${Math.min(props.fraction || 0, 1) * 100}%`;
  return (
    <div class="bar">
      <div class="bar-track">
        <div style={{ width, background: `var(--${props.color ?? "blue"})` }} />
      </div>
      {props.children !== undefined && <span>{props.children}</span>}
    </div>
  );
}

/** Dims zero, so that the other values of a column stand out. */
export function Count({ value = 0 }: { value?: number }) {
  return <span class={value ? undefined : "muted"}>{format.count(value)}</span>;
}

export function Rate({ of }: { of?: { rate: number } | null }) {
  return <span class={of?.rate ? undefined : "muted"}>{format.rate(of?.rate)}</span>;
}

export function Time({ at }: { at: number }) {
  return <time title={format.time(at)}>{format.relative(at)}</time>;
}

/** Labelled values. Rows without a value are left out. */
export function Facts({ rows }: { rows: [string, ComponentChildren][] }) {
  const shown = rows.filter(([, value]) => value || value === 0);
  return (
    <dl class="facts">
      {shown.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** Text of any length, such as a payload. */
export function TextBlock({ label, text }: { label: string; text: string }) {
  return (
    <div class="field">
      <small>{label}</small>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
      <pre tabIndex={0}>{text}</pre>
    </div>
  );
}

/** The entries of a JSON object, such as arguments or headers. */
export function Pairs({ of }: { of: unknown }) {
  const entries = Object.entries(of ?? {});
  if (entries.length === 0) return <span class="muted">none</span>;
  return (
    <div class="pairs">
      {entries.map(([key, value]) => (
        <code key={key}>
          <span class="muted">{key}:</span> {format.plain(value)}
        </code>
      ))}
    </div>
  );
}

/** The broker's sentences, in which commands stand between backticks. */
export function Prose({ text }: { text: string }) {
  const parts = text.split(/`([^`]+)`/);
  return <>{parts.map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part))}</>;
}

/** A link to an object's page, labelled with the last segment of its route. */
export function Link({ to }: { to: string[] }) {
  return (
    <a class="name" href={href(...to)}>
      {to.at(-1)}
    </a>
  );
}
