// The message browser. It does not poll, so that a message stays in place while it is read.

import { useState } from "preact/hooks";
import type { Query, Schemas } from "../../api/client";
import { refresh, useApi } from "../../api/polling";
import { Input, Select } from "../../components/fields";
import { useSubmit } from "../../components/form";
import { Icon } from "../../components/Icon";
import { Card } from "../../components/layout";
import { useCursor } from "../../components/paging";
import { Empty, Loaded } from "../../components/status";
import { Badge, Facts, Link, Pairs, Time, type Tone } from "../../components/values";
import * as format from "../../format";
import { stateWord } from "../states";
import { Findings } from "./Findings";
import type { QueueId } from "./Queue";

type Message = Schemas["Message"];
type Props = { queue: QueueId; mayInspect: boolean };

const STATES = ["", "ready", "leased", "delayed", "throttled", "behind", "parked", "stopped"];
const TONES: Record<string, Tone> = {
  ready: "info",
  leased: "ok",
  throttled: "warning",
  parked: "critical",
};
const PAYLOAD_BYTES = 65_536;

export function Messages(props: Props) {
  const [filter, setFilter] = useState<Query>({});
  const { cursor, reset, pager } = useCursor();
  const query = { ...filter, cursor, payload_bytes: PAYLOAD_BYTES };
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/messages";
  const page = useApi(path, props.queue, { query, everyMs: 0 });
  const { onSubmit } = useSubmit((values) => {
    setFilter({
      contains: values.text("payload"),
      fairness_key: values.text("fairness_key"),
      header: values.text("header"),
      state: values.text("state"),
    });
    reset();
    refresh();
  });
  return (
    <Card title="Messages" aside="Browsing does not consume or change messages." flush>
      <form class="fields filters" onSubmit={onSubmit}>
        <Input name="payload" label="Payload contains" />
        <Input name="fairness_key" label="Fairness key" />
        <Input name="header" label="Header" placeholder="name:value" />
        <Select name="state" label="State" options={STATES} labelOf={stateWord} placeholder="any" />
        <button type="submit">Search</button>
      </form>
      <Loaded from={page}>
        {({ messages, next_cursor }) =>
          messages.length ? (
            messages.map((it) => <Row key={it.id} message={it} {...props} />)
          ) : (
            <Empty icon="queue" title="No messages found">
              {next_cursor &&
                "The search covered only part of the queue. The next page continues it."}
            </Empty>
          )
        }
      </Loaded>
      {pager(page.data?.next_cursor)}
    </Card>
  );
}

function Row({ message, queue, mayInspect }: Props & { message: Message }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="message" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <Icon name="next" />
        <span>
          <Badge tone={TONES[message.state]}>{stateWord(message.state)}</Badge>
        </span>
        <span>{message.fairness_key || message.routing_key}</span>
        <span class="preview">{message.payload.slice(0, 200)}</span>
        <span class="muted">
          <Time at={message.enqueued_at_ms} />
        </span>
      </summary>
      {isOpen && (
        <div class="stack">
          <div class="columns">
            <Payload message={message} />
            <Details message={message} vhost={queue.vhost} />
          </div>
          {mayInspect && <Findings queue={queue} message={message.id} />}
        </div>
      )}
    </details>
  );
}

function Payload({ message }: { message: Message }) {
  const notes = [
    format.bytes(message.payload_bytes),
    message.payload_encoding === "base64" && "binary, shown in base64",
    message.truncated && `only the first ${format.bytes(PAYLOAD_BYTES)} are shown`,
    message.unreadable && "the broker could not read it from the disk",
  ];
  return (
    <div class="field">
      <small>Payload · {notes.filter(Boolean).join(" · ")}</small>
      <pre>{message.payload}</pre>
    </div>
  );
}

function Details({ message, vhost }: { message: Message; vhost: string }) {
  const { dead_letter: dead, exchange, due_at_ms: due } = message;
  return (
    <Facts
      rows={[
        ["ID", <code key="id">{message.id}</code>],
        ["Dead-letter reason", dead?.reason],
        ["Last error", dead?.error],
        ["Came from", dead?.queue && <Link to={["queues", vhost, dead.queue]} />],
        ["Enqueued", format.time(message.enqueued_at_ms)],
        ["Due", due && format.time(due)],
        ["Exchange", exchange && <Link to={["exchanges", vhost, exchange]} />],
        ["Routing key", message.routing_key],
        ["Fairness key", message.fairness_key],
        ["Priority", message.priority || undefined],
        ["Failed deliveries", message.attempts],
        ["Persistent", message.persistent ? "yes" : "no"],
        ["Headers", <Pairs key="headers" of={message.headers} />],
        ["Properties", <Pairs key="properties" of={message.properties} />],
      ]}
    />
  );
}
