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
import { originFilter, type Source } from "./deadLetters";
import { countOf, type Job, REDRIVE } from "./jobs";
import { RecentJobs } from "./RecentJobs";

type Request = ReturnType<typeof requestOf>;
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

function requestOf(values: Values, origin: string | undefined) {
  const text = (name: string) => values.text(name) || undefined;
  return {
    filter: {
      contains: text("payload"),
      fairness_key: text("fairness_key"),
      reason: text("reason"),
      header: [text("header"), origin && originFilter(origin)].filter((it) => it !== undefined),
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
    const request = requestOf(values, origin);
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
          // Dead letters that arrived after the dry run do not raise the confirmed number.
          await send("post", REDRIVE.all, queue, {
            body: { ...tried.request, count: countOf(job) },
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
      </Action>
    );
  return (
    <div class="columns">
      <Card title="Redrive by filter">
        <form class="stack" onSubmit={onSubmit} onInput={() => setTried(undefined)}>
          <p class="muted">Every field is optional. A dry run shows what would move.</p>
          <div class="fields">
            <Input name="payload" label="Payload contains" />
            <Input name="header" label="Header" placeholder="name:value" />
          </div>
          <div class="fields">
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
