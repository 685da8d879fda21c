// Moves dead letters back. A redrive can start only from the result of its dry run.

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
import type { QueueId } from "./Queue";

type Job = Schemas["Job"];
type Request = ReturnType<typeof requestOf>;

const JOBS = "/api/tanda/vhosts/{vhost}/queues/{name}/redrives";
const JOB = "/api/tanda/vhosts/{vhost}/queues/{name}/redrives/{id}";
const TONES: Record<string, Tone> = { running: "info", done: "ok", failed: "critical" };

function requestOf(values: Values) {
  const text = (name: string) => values.text(name) || undefined;
  const header = text("header");
  return {
    filter: {
      contains: text("payload"),
      fairness_key: text("fairness_key"),
      reason: text("reason"),
      header: header ? [header] : [],
    },
    count: values.number("count"),
    rate: values.number("rate"),
    to: text("to"),
  };
}

export function Redrive({ queue }: { queue: QueueId }) {
  const list = useApi(JOBS, queue, { everyMs: 1000 });
  const [tried, setTried] = useState<{ id: string; request: Request }>();
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    const request = requestOf(values);
    const body = { ...request, rate: undefined, dry_run: true };
    setTried({ request, id: (await send("post", JOBS, queue, { body })).id });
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
          The messages leave <strong>{queue.name}</strong>, and consumers receive them again.
        </p>
      </Action>
    );
  return (
    <div class="columns">
      <Card title="Move dead letters back">
        <form class="stack" onSubmit={onSubmit} onInput={() => setTried(undefined)}>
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
        </span>
      </p>
      {job.destinations.map((it) => (
        <p key={it.queue}>
          {format.count(it.count)} to <Link to={["queues", queue.vhost, it.queue]} />
        </p>
      ))}
      {job.skipped_reasons.map((it) => (
        <p key={it.reason + it.queue} class="muted">
          {format.count(it.count)} skipped: <Prose text={it.message} />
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
