// The Jobs tab. The address has the whole search, so a reload or a link gives the same outcome.

import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { useMay } from "../../api/access";
import { refresh } from "../../api/polling";
import { Input, Select } from "../../components/fields";
import { useSubmit } from "../../components/form";
import { Card } from "../../components/layout";
import { Empty } from "../../components/status";
import { type Filters, hrefWith, setFilters, useFilters } from "../../state/route";
import { jobHref } from "../message/FoundMessage";
import { LookupResult } from "../message/LookupResult";
import type { Job } from "../message/lookup";
import { MessageList } from "../message/MessageList";
import { headerFilter, searchUrl } from "../message/search";
import { stateWord } from "../states";
import type { QueueId } from "./Queue";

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

export function Messages({
  queue,
  deadLetterQueue,
}: {
  queue: QueueId;
  deadLetterQueue?: string | null;
}) {
  const filters = useFilters();
  const { message: text, fairness_key: tenant = "", job_type: type = "" } = filters;
  // Only a submitted search opens its job. Otherwise Back would open it again.
  const isSubmitted = useRef(false);
  const onResult = (job?: Job) => {
    // Only a lookup by key has the outcome, so the job's page could not show it.
    const opens = isSubmitted.current && job && !job.details?.outcome && !job.isUnconfirmed;
    isSubmitted.current = false;
    if (opens) location.assign(jobHref(job));
  };
  const url = searchUrl(queue, filters);
  const isFiltered = Object.values(filters).some(Boolean);
  const list = (empty: ComponentChildren) => (
    <MessageList key={url} queue={queue} url={url} isFiltered={isFiltered} empty={empty} />
  );
  const mayRead = useMay("read", queue.vhost, deadLetterQueue ? [deadLetterQueue] : []);
  // A job loses its state when it is dead-lettered.
  const aside = deadLetterQueue && mayRead && (
    <a
      href={hrefWith(["queues", queue.vhost, deadLetterQueue, "messages"], {
        ...filters,
        state: "",
      })}
    >
      Search the dead letters
    </a>
  );
  return (
    <Card title="Jobs" aside={aside} flush>
      <SearchForm
        filters={filters}
        onSearch={(next) => {
          isSubmitted.current = Boolean(next.message);
          setFilters(next);
          refresh();
        }}
      />
      {text ? (
        <LookupResult queue={queue} wanted={{ text, tenant, type }} onResult={onResult}>
          {list}
        </LookupResult>
      ) : (
        list(
          <Empty icon="queue" title="No jobs found">
            {isFiltered && `No job in ${queue.name} matches all filters.`}
          </Empty>,
        )
      )}
    </Card>
  );
}

function SearchForm({ filters, onSearch }: { filters: Filters; onSearch(next: Filters): void }) {
  const form = useRef<HTMLFormElement>(null);
  // A link or Back can change the filters while the form stays on the page.
  useLayoutEffect(() => {
    for (const name of FIELDS) {
      const field = form.current?.querySelector<HTMLInputElement>(`[name=${name}]`);
      if (field) field.value = filters[name] ?? "";
    }
  }, [filters]);
  const { onSubmit } = useSubmit((values) =>
    onSearch({
      ...Object.fromEntries(FIELDS.map((it) => [it, values.text(it)])),
      payload: values.exact("payload"),
      header: headerFilter(values.text("header")),
    }),
  );
  const group = [filters.reason, filters.no_error ? "no error" : filters.error].filter(Boolean);
  return (
    <form ref={form} class="stack card-body" onSubmit={onSubmit}>
      <div class="fields filters">
        <Input name="message" label="ID" />
        <Input name="job_type" label="Type" />
        <Input name="payload" label="Payload contains" />
        <Input name="header" label="Header" placeholder="name: value" />
        <Input name="fairness_key" label="Tenant" />
        <Select name="state" label="State" options={STATES} labelOf={stateWord} placeholder="any" />
        <button type="submit">Search</button>
      </div>
      <p class="muted small">
        The ID can be the broker's, a message_id, a handle, or an idempotency key together with its
        tenant. The type is a named job's name, or the value of the queue's type-header. Browsing
        changes no job.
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
    </form>
  );
}
