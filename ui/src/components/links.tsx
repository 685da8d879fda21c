// Links to the pages of objects. A name is plain text if the account may not open its page.

import type { ComponentChildren } from "preact";
import { type Filters, href, hrefWith } from "../state/route";
import { account } from "../state/session";

type Named = { vhost: string; name: string };
/** `children` replace the name as the label. */
type Labelled = { children?: ComponentChildren };

export const queueHref = (queue: Named, ...rest: string[]) =>
  href("queues", queue.vhost, queue.name, ...rest);

export const missedSchedulesHref = (queue: Named) =>
  hrefWith(["queues", queue.vhost, queue.name, "schedules"], { missed: "true" });

const BATCH_STATES: Record<string, string> = {
  final_job_waiting: "finished",
  batch_failed: "failed",
  batch_idle: "open",
};

/** The address of the batches that a finding with this code is about. */
export const batchesHref = (queue: Named, code: string, filters: Record<string, string> = {}) => {
  const state = BATCH_STATES[code];
  return state && hrefWith(["queues", queue.vhost, queue.name, "batches"], { state, ...filters });
};

function Name({ to, children }: Labelled & { to: string | false | undefined }) {
  return to ? (
    <a class="name" href={to}>
      {children}
    </a>
  ) : (
    <span class="name">{children}</span>
  );
}

export function QueueLink(props: Named & Labelled) {
  return <Name to={queueHref(props)}>{props.children ?? props.name}</Name>;
}

export function TenantLink({ queue, name }: { queue: Named; name: string }) {
  return <Name to={queueHref(queue, "tenants", name)}>{name || <em>no tenant</em>}</Name>;
}

export function MessageLink({ queue, id, children }: Labelled & { queue: Named; id: string }) {
  return <Name to={queueHref(queue, "messages", id)}>{children ?? id}</Name>;
}

/** Clients choose tags, so only the connection makes one unique. */
export function consumerHref(queue: Named, tag: string, connection?: string | null): string {
  const segments = ["queues", queue.vhost, queue.name, "consumers", tag];
  return hrefWith(segments, { connection: connection ?? undefined });
}

export function ConsumerLink(props: { queue: Named; tag: string; connection?: string | null }) {
  const { queue, tag, connection } = props;
  return <Name to={consumerHref(queue, tag, connection)}>{tag || <em>no tag</em>}</Name>;
}

/** Without monitoring access, an account sees only the connections of its own `user`. */
export function ConnectionLink(props: { name: string; client?: string | null; user?: string }) {
  const mayOpen = account().can_monitor || props.user === account().name;
  return <Name to={mayOpen && href("connections", props.name)}>{props.client || props.name}</Name>;
}

/** `variant` selects one of several throttles with the name. */
export function ThrottleLink(props: { vhost?: string | null; name: string; variant?: Filters }) {
  const { vhost, name, variant } = props;
  const to = hrefWith(vhost ? ["throttles", vhost, name] : ["throttles", name], variant);
  return <Name to={account().can_monitor && to}>{name}</Name>;
}

export function PolicyLink({ vhost, name, operator }: Named & { operator?: boolean }) {
  const to = href("policies", vhost, name, ...(operator ? ["operator"] : []));
  return <Name to={account().can_set_policies && to}>{name}</Name>;
}
