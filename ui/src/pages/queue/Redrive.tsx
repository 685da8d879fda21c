// Moves dead letters back. A redrive can start only from the result of its dry run.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { messageOf, type Schemas, send } from "../../api/client";
import { refresh, useApi } from "../../api/polling";
import { Action } from "../../components/dialog";
import { Input } from "../../components/fields";
import { useSubmit, type Values } from "../../components/form";
import { Card } from "../../components/layout";
import { Empty, Failure, Loaded } from "../../components/status";
import { toast } from "../../components/toast";
import { Badge, Bar, Link, Prose, Time, type Tone } from "../../components/values";
import * as format from "../../format";
import { isClusterNode } from "../scope";
import { originFilter, type Source } from "./deadLetters";
import type { QueueId } from "./Queue";

type Job = Schemas["Job"];
type Request = ReturnType<typeof requestOf>;

const JOBS = "/api/tanda/vhosts/{vhost}/queues/{name}/redrives";
const JOB = "/api/tanda/vhosts/{vhost}/queues/{name}/redrives/{id}";
const TONES: Record<string, Tone> = { running: "info", done: "ok", failed: "critical" };

/** The queue whose dead letters move, if the source's other messages must be excluded. */
function originOf(values: Values, { name, kind, origins }: Source): string | undefined {
  if (kind !== "self") return origins[0];
  // With a destination and no filter, the broker would move live messages too.
  if (!values.text("origin") && !values.text("to")) return undefined;
  const origin = values.text("origin") || (origins.length === 1 && origins[0]);
  if (origin && origin !== name) return origin;
  throw new Error(`${name} may hold live messages. Name another queue under “Dead-lettered by”.`);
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

export function Redrive(props: { vhost: string; source: Source; children: ComponentChildren }) {
  const { vhost, source } = props;
  const queue = { vhost, name: source.name };
  const list = useApi(JOBS, queue, { everyMs: 1000 });
  const [tried, setTried] = useState<{ id: string; request: Request; origin?: string }>();
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const origin = originOf(values, source);
    const request = requestOf(values, origin);
    const body = { ...request, rate: undefined, dry_run: true };
    setTried({ request, origin, id: (await send("post", JOBS, queue, { body })).id });
    refresh();
  });
  const start = (job: Job) =>
    tried?.id === job.id &&
    job.state === "done" &&
    job.moved > 0 && (
      <Action
        label="Redrive"
        title={`Redrive ${format.plural(job.moved, "message")}?`}
        run={async () => {
          // Dead letters that arrived after the dry run do not raise the confirmed number.
          await send("post", JOBS, queue, { body: { ...tried.request, count: job.moved } });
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
      <Card title="Move dead letters back">
        <form class="stack" onSubmit={onSubmit} onInput={() => setTried(undefined)}>
          {props.children}
          <p class="muted">Every field is optional. A dry run shows what would move.</p>
          <div class="fields">
            <Input name="payload" label="Payload contains" />
            <Input name="header" label="Header" placeholder="name:value" />
          </div>
          <div class="fields">
            <Input name="fairness_key" label="Fairness key" />
            <Input name="reason" label="Dead-letter reason" />
          </div>
          <div class="fields">
            <Input name="count" label="Maximum count" type="number" placeholder="all" />
            <Input name="rate" label="Messages per second" type="number" placeholder="no limit" />
          </div>
          {source.kind === "self" && (
            <Input name="origin" label="Dead-lettered by" placeholder="any queue" />
          )}
          <Input
            name="to"
            label="Destination"
            placeholder="the queue that each message came from"
          />
          <Failure message={error} />
          <div class="actions">
            <button type="submit" class="primary" aria-busy={busy}>
              Dry run
            </button>
          </div>
        </form>
      </Card>
      <Card title="Recent jobs">
        <Loaded from={list}>
          {({ redrives }) =>
            redrives.length === 0 ? (
              <Empty icon="exchange" title="No redrives yet" />
            ) : (
              redrives.toReversed().map((job) => (
                <article key={job.id} class="job">
                  <Progress job={job} queue={queue} />
                  {start(job)}
                </article>
              ))
            )
          }
        </Loaded>
      </Card>
    </div>
  );
}

function Progress({ job, queue }: { job: Job; queue: QueueId }) {
  const cancel = () =>
    send("delete", JOB, { ...queue, id: job.id }).then(refresh, (error) => toast(messageOf(error)));
  return (
    <>
      <p class="actions">
        <strong>
          {format.plural(job.moved, "message")} {job.dry_run ? "would move" : "moved"}
        </strong>
        <Badge tone={TONES[job.state]}>{job.state}</Badge>
        {job.dry_run && <Badge>dry run</Badge>}
        <span class="muted small">
          <Time at={job.started_at_ms} />
          {isClusterNode(job.node) && ` on ${job.node}`}
        </span>
      </p>
      {job.destinations.map((it) => (
        <p key={it.queue}>
          {format.count(it.count)} to <Link to={["queues", queue.vhost, it.queue]} />
        </p>
      ))}
      {job.skipped_reasons.map((it) => (
        <p key={it.reason + it.queue} class="muted">
          {format.count(it.count)} skipped:{" "}
          <Prose text={it.reason === "no_destination" ? "they are not dead letters" : it.message} />
        </p>
      ))}
      <Failure message={job.error ?? undefined} />
      {job.state === "running" && (
        <>
          <Bar fraction={job.examined / job.total}>
            {format.percent(job.examined / (job.total || 1))}
          </Bar>
          <button type="button" onClick={cancel}>
            Cancel
          </button>
        </>
      )}
    </>
  );
}
