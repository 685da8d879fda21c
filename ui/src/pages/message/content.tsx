// The state, payload and metadata of a message, in the message browser and on its page.

import type { Schemas } from "../../api/client";
import { QueueLink, TenantLink } from "../../components/links";
import { Badge, Facts, Link, Pairs, TextBlock, type Tone } from "../../components/values";
import * as format from "../../format";
import type { QueueId } from "../queue/Queue";
import { stateWord } from "../states";
import { keyIn, parseKey } from "./keys";

type Message = Schemas["Message"];
/** `queue` holds the message. */
export type MessageProps = { queue: QueueId; message: Message };

export const PAYLOAD_BYTES = 65_536;
const TONES: Record<string, Tone> = {
  ready: "info",
  leased: "ok",
  throttled: "warning",
  parked: "critical",
};

/** The message left this queue, and a delay queue has returned it. */
export function isRetry({ queue, message }: MessageProps): boolean {
  const deaths: unknown = Object(message.headers)["x-death"];
  const hasLeft = Array.isArray(deaths) && deaths.some((it) => it?.queue === queue.name);
  return hasLeft && message.dead_letter?.reason === "expired";
}

/** The queue that dead-lettered the message, unless the message is back there. */
export function originOf({ queue, message }: MessageProps): string | undefined {
  const origin = message.dead_letter?.queue;
  return origin === queue.name || isRetry({ queue, message }) ? undefined : origin;
}

export function lastErrorOf(message: Message, history?: Schemas["MessageHistory"]) {
  return message.dead_letter?.error || history?.events.findLast((it) => it.error)?.error;
}

/** The broker counts and selects retrying jobs by the same rule. */
export function isRetrying({ state, attempts, redelivered }: Message): boolean {
  return state === "delayed" && (attempts > 0 || redelivered);
}

export function Overdue() {
  return <Badge tone="critical">overdue</Badge>;
}

export function State(props: MessageProps & { running?: Schemas["RunningJob"] }) {
  const { state } = props.message;
  if (state === "ready" && originOf(props)) return <Badge tone="critical">dead letter</Badge>;
  if (isRetrying(props.message)) return <Badge tone="warning">retrying</Badge>;
  if (state === "leased" && props.running?.overdue) return <Overdue />;
  return <Badge tone={TONES[state]}>{stateWord(state)}</Badge>;
}

export function Payload({ message }: { message: Message }) {
  const notes = [
    format.bytes(message.payload_bytes),
    message.payload_encoding === "base64" && "binary, shown in base64",
    message.truncated && `only the first ${format.bytes(PAYLOAD_BYTES)} are shown`,
    message.unreadable && "the broker could not read it from the disk",
  ];
  const label = `Payload · ${notes.filter(Boolean).join(" · ")}`;
  return <TextBlock label={label} text={message.payload} />;
}

/** The key as the application has passed it, which is how a search takes it. */
export function Key({ stored }: { stored?: string }) {
  if (stored) return <code>{parseKey(stored).key}</code>;
  return <span class="muted">none, or stored only as a hash</span>;
}

export function Details(props: MessageProps & { error?: string | null; storedKey?: string }) {
  const { message, queue, error, storedKey } = props;
  const { dead_letter: dead, exchange, due_at_ms: due, fairness_key: tenant } = message;
  const { vhost } = queue;
  return (
    <Facts
      rows={[
        ["ID", <code key="id">{message.id}</code>],
        ["Idempotency key", <Key key="key" stored={storedKey ?? keyIn(message)} />],
        ["Type", message.job_type],
        ["Dead-letter reason", dead?.reason],
        ["Last error", error && <span class="text">{error}</span>],
        ["Came from", dead?.queue && <QueueLink vhost={vhost} name={dead.queue} />],
        ["Enqueued", format.time(message.enqueued_at_ms)],
        [
          isRetrying(message) ? "Next attempt" : "Delayed until",
          due && `${format.time(due)} (${format.relative(due)})`,
        ],
        ["Exchange", exchange && <Link to={["exchanges", vhost, exchange]} />],
        ["Routing key", message.routing_key],
        ["Tenant", tenant && <TenantLink queue={queue} name={tenant} />],
        ["Priority", message.priority || undefined],
        ["Failed deliveries", message.attempts],
        ["Redrives", message.redrives || undefined],
        ["Persistent", message.persistent ? "yes" : "no"],
        ["Headers", <Pairs key="headers" of={message.headers} />],
        ["Properties", <Pairs key="properties" of={message.properties} />],
      ]}
    />
  );
}
