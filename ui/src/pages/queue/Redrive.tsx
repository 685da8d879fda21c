// Moves dead letters back. A redrive can start only from the result of its dry run.

import { useState } from "preact/hooks";
import { send } from "../../api/client";
import { refresh } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input } from "../../components/fields";
import { useSubmit, type Values } from "../../components/form";
import { Card } from "../../components/layout";
import { Failure } from "../../components/status";
import * as format from "../../format";
import { headerFilter } from "../message/search";
import { originFilter, type Source } from "./deadLetters";
import { countOf, type Job, REDRIVE } from "./jobs";
import type { QueueId } from "./Queue";
import { JobDetails, RecentJobs } from "./RecentJobs";

type Request = Awaited<ReturnType<typeof requestOf>>;
type Props = { vhost: string; source: Source; routed?: string[] };

/** The queue whose dead letters move, if the source's other messages must be excluded. */
function originOf(values: Values, { source, routed }: Props): string | undefined {
  const { name, kind, origins } = source;
  if (kind !== "self") return origins[0];
  // Without a filter, the broker also moves what a delay queue has returned, and with a
  // destination all live messages.
  if (!values.text("origin") && !values.text("to") && routed?.length === 0) return undefined;
  const origin = values.text("origin") || (origins.length === 1 && origins[0]);
  if (origin && origin !== name) return origin;
  throw new Error(`${name} may hold live jobs. Name another queue under “Dead-lettered by”.`);
}

/** A redrive selects a type by its header, whose name the groups of dead letters have. */
async function typeFilter(queue: QueueId, type: string, origin?: string): Promise<string> {
  const path = "/api/tanda/vhosts/{vhost}/queues/{name}/dead-letters";
  const header = origin && originFilter(origin);
  let cursor: string | undefined;
  do {
    const page = await send("get", path, queue, { query: { cursor, header } });
    const types = page.groups.flatMap((it) => it.types ?? []);
    const known = types.find((it) => it.name === type) ?? types[0];
    if (known) return `${known.header}:${type}`;
    cursor = page.next_cursor ?? undefined;
  } while (cursor);
  throw new Error(`No dead letter in ${queue.name} has a type. Clear “Type”.`);
}

async function requestOf(values: Values, queue: QueueId, origin: string | undefined) {
  const text = (name: string) => values.text(name) || undefined;
  const type = text("job_type");
  const headers = [
    headerFilter(values.text("header")),
    type && (await typeFilter(queue, type, origin)),
    origin && originFilter(origin),
  ];
  return {
    filter: {
      contains: values.exact("payload") || undefined,
      fairness_key: text("fairness_key"),
      reason: text("reason"),
      header: headers.flatMap((it) => it || []),
    },
    count: values.number("count"),
    rate: values.number("rate"),
    to: text("to"),
  };
}

export function Redrive(props: Props) {
  const { vhost, source } = props;
  const queue = { vhost, name: source.name };
  const [tried, setTried] = useState<{ id: string; request: Request; origin?: string }>();
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const origin = originOf(values, props);
    const request = await requestOf(values, queue, origin);
    const body = { ...request, rate: undefined, dry_run: true };
    setTried({ request, origin, id: (await send("post", REDRIVE.all, queue, { body })).id });
    refresh();
  });
  const start = (job: Job) =>
    tried?.id === job.id &&
    job.state === "done" &&
    countOf(job) > 0 && (
      <Action
        label="Start redrive"
        title={`Redrive ${format.plural(countOf(job), "job")}?`}
        run={async () => {
          await send("post", REDRIVE.all, queue, {
            body: { ...tried.request, count: countOf(job), before: job.tail },
          });
          setTried(undefined);
          return "The redrive has started.";
        }}
        primary
      >
        <p>
          The dead letters {tried.origin && `of ${tried.origin} `}leave{" "}
          <strong>{queue.name}</strong>, and consumers receive them again.
        </p>
        <JobDetails job={job} vhost={vhost} />
      </Action>
    );
  return (
    <div class="columns">
      <Card title="Redrive by filter">
        <form class="stack" onSubmit={onSubmit} onInput={() => setTried(undefined)}>
          <p class="muted">Every field is optional. A dry run shows what would move.</p>
          <div class="fields">
            <Input name="payload" label="Payload contains" />
            <Input name="header" label="Header" placeholder="name: value" />
          </div>
          <div class="fields">
            <Input name="job_type" label="Type" />
            <Input name="fairness_key" label="Tenant" />
            <Input name="reason" label="Dead-letter reason" />
          </div>
          <div class="fields">
            <Input name="count" label="Maximum count" type="number" placeholder="all" />
            <Input name="rate" label="Jobs per second" type="number" placeholder="no limit" />
          </div>
          {source.kind === "self" && (
            <Input name="origin" label="Dead-lettered by" placeholder="any queue" />
          )}
          <Input name="to" label="Destination" placeholder="the queue that each job came from" />
          <Failure message={error} />
          <div class="actions">
            <button type="submit" class="primary" aria-busy={busy}>
              Dry run
            </button>
          </div>
        </form>
      </Card>
      <RecentJobs queue={queue} dryRun={tried?.id} actionOf={start} />
    </div>
  );
}
