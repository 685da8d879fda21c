// The message browser. It does not poll, so that a message stays in place while it is read.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useMay } from "../../api/access";
import type { Reply, Schemas } from "../../api/client";
import { refresh, useApi } from "../../api/polling";
import { useScan } from "../../api/scan";
import { Input, Select } from "../../components/fields";
import { useSubmit } from "../../components/form";
import { Icon } from "../../components/Icon";
import { Card } from "../../components/layout";
import { MessageLink } from "../../components/links";
import { Empty, Failure, Loaded, Notice } from "../../components/status";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import { type Filters, hrefWith, navigate, setFilters, useFilters } from "../../state/route";
import { Details, lastErrorOf, type MessageProps, Payload, State } from "../message/content";
import { TrackingHint } from "../message/Departed";
import { FoundMessage } from "../message/FoundMessage";
import { useRunning } from "../message/running";
import { findMessage, searchUrl } from "../message/search";
import { findReport } from "../report/reports";
import { stateWord } from "../states";
import type { QueueId } from "./Queue";

type MessagePage = Reply<"/api/tanda/vhosts/{vhost}/queues/{name}/messages">;

const STATES = [
  "",
  "ready",
  "leased",
  "retrying",
  "delayed",
  "throttled",
  "behind",
  "parked",
  "stopped",
];
const FIELDS = ["message", "job_type", "payload", "header", "fairness_key", "state"];
const BATCH = 20;

export function Messages({
  queue,
  deadLetterQueue,
}: {
  queue: QueueId;
  deadLetterQueue?: string | null;
}) {
  const filters = useFilters();
  const [ended, setEnded] = useState<Schemas["MessageDetails"]>();
  const outcome = filters.message && ended && (
    <FoundMessage vhost={queue.vhost} idempotencyKey={filters.message} details={ended} />
  );
  const url = searchUrl(queue, filters);
  const mayRead = useMay("read", queue.vhost, deadLetterQueue ? [deadLetterQueue] : []);
  const aside = deadLetterQueue && mayRead && (
    <a href={hrefWith(["queues", queue.vhost, deadLetterQueue, "messages"], filters)}>
      Search the dead letters
    </a>
  );
  return (
    <Card title="Jobs" aside={aside} flush>
      <SearchForm queue={queue} filters={filters} onEnded={setEnded} />
      {outcome ? (
        <div class="card-body">{outcome}</div>
      ) : (
        <Results key={url} queue={queue} url={url} filters={filters} />
      )}
    </Card>
  );
}

function SearchForm(props: {
  queue: QueueId;
  filters: Filters;
  onEnded(details?: Schemas["MessageDetails"]): void;
}) {
  const { queue, filters, onEnded } = props;
  const form = useRef<HTMLFormElement>(null);
  // A link or Back can change the filters while the form stays on the page.
  useLayoutEffect(() => {
    for (const name of FIELDS) {
      const field = form.current?.querySelector<HTMLInputElement>(`[name=${name}]`);
      if (field) field.value = filters[name] ?? "";
    }
  }, [filters]);
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const id = values.text("message").trim();
    const key = values.text("fairness_key");
    const found = id ? await findMessage(queue, id, key) : undefined;
    // Only a lookup by key has the outcome, so the message's page could not show it.
    onEnded(found?.outcome ? found : undefined);
    if (found && !found.outcome)
      return navigate("queues", queue.vhost, queue.name, "messages", found.id);
    const report = id && !found && (await findReport(queue, id));
    if (report) return location.assign(report);
    setFilters({ ...Object.fromEntries(FIELDS.map((it) => [it, values.text(it)])), message: id });
    refresh();
  });
  const group = [filters.reason, filters.no_error ? "no error" : filters.error].filter(Boolean);
  return (
    <form ref={form} class="stack card-body" onSubmit={onSubmit}>
      <div class="fields filters">
        <Input name="message" label="ID" />
        <Input name="job_type" label="Type" />
        <Input name="payload" label="Payload contains" />
        <Input name="header" label="Header" placeholder="name:value" />
        <Input name="fairness_key" label="Tenant" />
        <Select name="state" label="State" options={STATES} labelOf={stateWord} placeholder="any" />
        <button type="submit" aria-busy={busy}>
          Search
        </button>
      </div>
      <p class="muted small">
        The ID can be the broker's, a message_id, a handle, or an idempotency key together with its
        tenant. Browsing changes no job.
      </p>
      {group.length > 0 && (
        <p class="actions">
          Only dead letters with <code>{group.join(": ")}</code>
          {filters.type && <code>{filters.type}</code>}
          <button
            type="button"
            onClick={() => setFilters({ reason: "", error: "", no_error: "", type: "" })}
          >
            Show all
          </button>
        </p>
      )}
      <Failure message={error} />
    </form>
  );
}

function Results({ queue, url, filters }: { queue: QueueId; url: string; filters: Filters }) {
  const [wanted, setWanted] = useState(BATCH);
  const messagesOf = (pages: MessagePage[] = []) => pages.flatMap((it) => it.messages);
  const scan = useScan<MessagePage>(url, (pages) => messagesOf(pages).length < wanted);
  const messages = messagesOf(scan.data);
  const hasRunning = messages.some((it) => it.state === "leased");
  const running = useRunning(queue, hasRunning, 0);
  const isPartial = !scan.isComplete && !scan.isRunning && Object.values(filters).some(Boolean);
  if (scan.isComplete && messages.length === 0)
    return (
      <Empty icon="queue" title="No jobs found">
        {filters.job_type && "A type must match exactly, and needs the setting type-header. "}
        {filters.message && (
          <>
            The job has left {queue.name}, or never existed. <TrackingHint queue={queue} />
          </>
        )}
      </Empty>
    );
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
