// The frames that pages are built from.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { href } from "../state/route";

export function Page(props: {
  title: string;
  /** The label and route of the page that the object belongs to. */
  parent?: [string, ...string[]];
  subtitle?: ComponentChildren;
  actions?: ComponentChildren;
  children: ComponentChildren;
}) {
  const { title, parent, subtitle, actions } = props;
  useEffect(() => {
    document.title = `${title} · Tanda`;
  }, [title]);
  return (
    <div class="page">
      <header class="page-header">
        <div>
          {parent && (
            <a class="crumb" href={href(...parent.slice(1))}>
              {parent[0]}
            </a>
          )}
          <h1>{title}</h1>
          {subtitle && <div class="subtitle">{subtitle}</div>}
        </div>
        <div class="actions">{actions}</div>
      </header>
      {props.children}
    </div>
  );
}

export function Card(props: {
  title?: string;
  aside?: ComponentChildren;
  /** The contents reach the card's edges, as a table does. */
  flush?: boolean;
  children: ComponentChildren;
}) {
  return (
    <section class="card" aria-label={props.title}>
      {props.title && (
        <header>
          <h2>{props.title}</h2>
          <div class="actions muted">{props.aside}</div>
        </header>
      )}
      <div class={props.flush ? "card-flush" : "card-body"}>{props.children}</div>
    </section>
  );
}

/** Links to the sections of a page. */
export function Tabs(props: {
  base: string[];
  /** By route segment, which is empty for the default section. A tab without a label is hidden. */
  labels: Record<string, ComponentChildren>;
  current: string;
}) {
  const shown = Object.entries(props.labels).filter(([, label]) => label);
  return (
    <nav class="tabs" aria-label="Sections">
      {shown.map(([tab, label]) => (
        <a
          key={tab}
          href={tab ? href(...props.base, tab) : href(...props.base)}
          aria-current={tab === props.current ? "page" : undefined}
        >
          {label}
        </a>
      ))}
    </nav>
  );
}
