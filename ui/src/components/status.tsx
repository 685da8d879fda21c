// Notices, and the empty, loading and error states.

import type { ComponentChildren } from "preact";
import { type Resource, refresh } from "../api/polling";
import { Icon, type IconName } from "./Icon";
import type { Tone } from "./values";

export function Notice(props: {
  tone: Tone;
  title: ComponentChildren;
  children?: ComponentChildren;
}) {
  return (
    <div class={`notice ${props.tone}`}>
      <Icon name={props.tone} />
      <div>
        <p class="notice-title">{props.title}</p>
        {props.children}
      </div>
    </div>
  );
}

export function Warnings({ texts = [] }: { texts?: string[] }) {
  return (
    <>
      {texts.map((text) => (
        <Notice key={text} tone="warning" title={text} />
      ))}
    </>
  );
}

export function Failure({ message }: { message?: string }) {
  return message ? (
    <div role="alert">
      <Notice tone="critical" title={message} />
    </div>
  ) : null;
}

export function Empty(props: { icon: IconName; title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <Icon name={props.icon} />
      <p class="empty-title">{props.title}</p>
      {props.children && <p>{props.children}</p>}
    </div>
  );
}

/** Shows a placeholder or the error until the data has arrived. */
export function Loaded<T>(props: { from: Resource<T>; children(data: T): ComponentChildren }) {
  const { data, error } = props.from;
  if (data !== undefined) return <>{props.children(data)}</>;
  if (!error) {
    return (
      <div class="skeleton" role="status" aria-label="Loading">
        <div />
        <div />
        <div />
      </div>
    );
  }
  const titles: Record<number, string> = { 403: "Permission denied", 404: "Not found" };
  return (
    <Empty icon="warning" title={titles[error.status] ?? "The request failed"}>
      {error.message === "Not Found" ? "It may have been deleted." : error.message}
      <br />
      <button type="button" onClick={refresh}>
        Try again
      </button>
    </Empty>
  );
}
