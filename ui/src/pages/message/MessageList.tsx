// The jobs that match a search. It does not poll, so that a job stays in place while it is read.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Reply, Schemas } from "../../api/client";
import { useApi } from "../../api/polling";
import { useScan } from "../../api/scan";
import { Icon } from "../../components/Icon";
import { MessageLink } from "../../components/links";
import { Failure, Loaded, Notice } from "../../components/status";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import type { QueueId } from "../queue/Queue";
import { Details, lastErrorOf, type MessageProps, Payload, State } from "./content";
import { useRunning } from "./running";

type MessagePage = Reply<"/api/tanda/vhosts/{vhost}/queues/{name}/messages">;

const BATCH = 20;

export function MessageList(props: {
  queue: QueueId;
  url: string;
  isFiltered: boolean;
  empty: ComponentChildren;
}) {
  const { queue, url } = props;
  const [wanted, setWanted] = useState(BATCH);
  const messagesOf = (pages: MessagePage[] = []) => pages.flatMap((it) => it.messages);
  const scan = useScan<MessagePage>(url, (pages) => messagesOf(pages).length < wanted);
  const messages = messagesOf(scan.data);
  const hasRunning = messages.some((it) => it.state === "leased");
  const running = useRunning(queue, hasRunning, 0);
  const isPartial = !scan.isComplete && !scan.isRunning && props.isFiltered;
  if (scan.isComplete && messages.length === 0) return <>{props.empty}</>;
  return (
    <Loaded from={scan}>
      {() => (
        <>
          {isPartial && (
            <div class="card-body">
              <Notice tone="info" title="The search is partial.">
                <p>It stopped before the end of the queue, so more jobs may match.</p>
              </Notice>
            </div>
          )}
          {messages.map((it) => (
            <Row key={it.cursor} message={it} queue={queue} running={running(it.id)} />
          ))}
          <Failure message={scan.error?.message} />
          <div class="pager">
            <span class="muted" role="status">
              {scan.isRunning && "Searching: "}
              {format.plural(messages.length, "job")} {scan.isComplete ? "found" : "so far"}
            </span>
            {!scan.isComplete && (
              <button
                type="button"
                onClick={() => setWanted(scan.isRunning ? 0 : messages.length + BATCH)}
              >
                {scan.isRunning ? "Stop" : "Find more"}
              </button>
            )}
          </div>
        </>
      )}
    </Loaded>
  );
}

/** A row opens in place, because a busy queue loses the message before its page can load. */
function Row({ running, ...props }: MessageProps & { running?: Schemas["RunningJob"] }) {
  const { message, queue } = props;
  const [isOpen, setOpen] = useState(false);
  // Only the history has the error of a message that awaits a retry.
  const details = useApi(
    "/api/tanda/vhosts/{vhost}/queues/{name}/messages/{id}",
    message.attempts > 0 && !message.dead_letter?.error ? { ...queue, id: message.id } : null,
    { query: { payload_bytes: 0 }, everyMs: 0 },
  );
  const error = lastErrorOf(message, details.data?.history);
  const failure = error || message.dead_letter?.reason;
  return (
    <div class="message">
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>
          <Icon name="next" />
          <span>
            <State {...props} running={running} />
          </span>
          <span>{message.fairness_key || message.routing_key}</span>
          <span class="preview">
            {message.job_type && <Badge>{message.job_type}</Badge>} {message.payload.slice(0, 200)}
          </span>
          <span class="muted minor">
            {!running ? (
              <>
                enqueued <Time at={message.enqueued_at_ms} />
              </>
            ) : (
              `running for ${format.duration(running.running_ms)}`
            )}
          </span>
          {failure && <span class="last-error">{failure}</span>}
        </summary>
        {isOpen && (
          <div class="columns">
            <Payload message={message} />
            <Details {...props} error={error} />
          </div>
        )}
      </details>
      <MessageLink queue={queue} id={message.id}>
        Open<span class="visually-hidden"> {message.id}</span>
      </MessageLink>
    </div>
  );
}
