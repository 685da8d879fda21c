// The history of a message, oldest event first.

import type { ComponentChildren } from "preact";
import type { Schemas } from "../../api/client";
import { Card } from "../../components/layout";
import { ConsumerLink } from "../../components/links";
import type { Tone } from "../../components/values";
import * as format from "../../format";
import type { QueueId } from "../queue/Queue";

const EVENTS: Record<string, [label: string, tone: Tone]> = {
  published: ["Published", "info"],
  delivered: ["Delivered", "info"],
  acked: ["Acknowledged", "ok"],
  nacked: ["Failed", "critical"],
  rejected: ["Rejected", "critical"],
  returned: ["Returned", "warning"],
  lease_expired: ["Lease expired", "warning"],
  dead_lettered: ["Dead-lettered", "critical"],
  dropped: ["Dropped", "critical"],
  redriven: ["Redriven", "info"],
  released: ["Released", "info"],
  cancelled: ["Cancelled", "warning"],
  postponed: ["Postponed", "info"],
  replaced: ["Replaced by a later job", "warning"],
};
const OF_ATTEMPT = ["delivered", "acked", "nacked", "rejected", "returned", "lease_expired"];

/** `queue` is the queue whose consumers the events name. */
export function Timeline(props: {
  queue: QueueId;
  history: Schemas["MessageHistory"];
  message?: Schemas["Message"];
}) {
  const { events, omitted, since_ms: since } = props.history;
  const { enqueued_at_ms: enqueued, due_at_ms: due } = props.message ?? {};
  const [first] = events;
  const lacksStart =
    enqueued && first?.event !== "published" && enqueued <= (first?.at_ms ?? enqueued);
  return (
    <Card title="Timeline">
      <ol class="timeline">
        {lacksStart && <Entry label="Enqueued" tone="info" at={enqueued} />}
        {events.map((it, index) => (
          <Event key={index} event={it} queue={props.queue} />
        ))}
        {due && due > Date.now() && <Entry label="Becomes ready" at={due} />}
      </ol>
      <p class="muted small">
        {omitted > 0 && `The history omits ${format.plural(omitted, "event")}. `}
        {since === null
          ? "The queue's setting “history” is off, so it records no attempts."
          : since > (enqueued ?? 0) && `Events before ${format.time(since)} may be missing.`}
      </p>
    </Card>
  );
}

function Event({ event, queue }: { event: Schemas["MessageEvent"]; queue: QueueId }) {
  const { consumer, connection, attempt } = event;
  const [name, tone] = EVENTS[event.event] ?? [format.words(event.event), "info"];
  const isAttempt = attempt > 0 && OF_ATTEMPT.includes(event.event);
  const label = isAttempt ? `Attempt ${attempt}: ${name.toLowerCase()}` : name;
  return (
    <Entry label={label} tone={tone} at={event.at_ms}>
      {event.reason && <p class="muted">Reason: {event.reason}</p>}
      {consumer && (
        <p class="muted">
          Consumer{" "}
          {connection ? (
            <ConsumerLink queue={queue} tag={consumer} connection={connection} />
          ) : (
            consumer
          )}
        </p>
      )}
      {event.error && <pre>{event.error}</pre>}
    </Entry>
  );
}

function Entry(props: { label: string; tone?: Tone; at: number; children?: ComponentChildren }) {
  return (
    <li class={props.tone}>
      <p class="actions">
        <strong>{props.label}</strong>
        <time class="muted small" title={format.relative(props.at)}>
          {format.time(props.at)}
        </time>
      </p>
      {props.children}
    </li>
  );
}
