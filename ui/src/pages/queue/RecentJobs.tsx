// The redrives and removals of a queue, with their progress.

import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import { messageOf, send } from "../../api/client";
import { refresh, useApi } from "../../api/polling";
import { Card } from "../../components/layout";
import { QueueLink } from "../../components/links";
import { Empty, Failure, Loaded } from "../../components/status";
import { toast } from "../../components/toast";
import { Badge, Bar, Time, type Tone } from "../../components/values";
import * as format from "../../format";
import { isClusterNode } from "../scope";
import { countOf, type Job, kindOf, REDRIVE, REMOVAL } from "./jobs";
import type { QueueId } from "./Queue";

const TONES: Record<string, Tone> = { running: "info", done: "ok", failed: "critical" };

export function RecentJobs(props: {
  queue: QueueId;
  /** The ID of the only dry run to list. */
  dryRun?: string;
  actionOf(job: Job): ComponentChildren;
}) {
  const { queue } = props;
  const redrives = useApi(REDRIVE.all, queue, { everyMs: 1000 });
  const removals = useApi(REMOVAL.all, queue, { everyMs: 1000 });
  const jobs = [...(redrives.data?.redrives ?? []), ...(removals.data?.removals ?? [])]
    .filter((it) => !it.dry_run || it.id === props.dryRun)
    .sort((a, b) => b.started_at_ms - a.started_at_ms);
  const isChanging = jobs.some((it) => it.state === "running" && !it.dry_run);
  // The groups of dead letters are not polled, so they are counted again when the jobs end.
  useEffect(() => (isChanging ? refresh : undefined), [isChanging]);
  return (
    <Card title="Recent redrives and removals">
      <Loaded from={redrives}>
        {() =>
          jobs.length === 0 ? (
            <Empty icon="exchange" title="No redrives yet" />
          ) : (
            jobs.map((job) => (
              <article key={job.id} class="job">
                <Progress job={job} queue={queue} />
                {props.actionOf(job)}
              </article>
            ))
          )
        }
      </Loaded>
    </Card>
  );
}

export function describeCount(job: Job): string {
  const { planned, done } = kindOf(job);
  return `${format.plural(countOf(job), "job")} ${job.dry_run ? planned : done}`;
}

/** Where the messages go, and why others stay. */
export function JobDetails({ job, vhost }: { job: Job; vhost: string }) {
  return (
    <>
      {"destinations" in job &&
        job.destinations.map((it) => (
          <p key={it.queue}>
            {format.count(it.count)} to <QueueLink vhost={vhost} name={it.queue} />
          </p>
        ))}
      {job.skipped_reasons.map((it) => (
        <p key={it.reason + it.queue} class="muted">
          {format.count(it.count)} skipped:{" "}
          {it.reason === "no_destination" ? "they are not dead letters" : it.message}
        </p>
      ))}
      {"warnings" in job && job.warnings.map((it) => <p key={it}>Note that {it}.</p>)}
    </>
  );
}

function Progress({ job, queue }: { job: Job; queue: QueueId }) {
  const cancel = () =>
    send("delete", kindOf(job).one, { ...queue, id: job.id }).then(refresh, (error) =>
      toast(messageOf(error)),
    );
  return (
    <>
      <p class="actions">
        <strong>{describeCount(job)}</strong>
        <Badge tone={TONES[job.state]}>{job.state}</Badge>
        {job.dry_run && <Badge>dry run</Badge>}
        <span class="muted small">
          <Time at={job.started_at_ms} />
          {isClusterNode(job.node) && ` on ${job.node}`}
        </span>
      </p>
      <JobDetails job={job} vhost={queue.vhost} />
      <Failure message={job.error ?? undefined} />
      {job.state === "running" && (
        <>
          {/* The total includes the jobs of other tenants. */}
          {job.fairness_key == null && (
            <Bar fraction={job.examined / job.total}>
              {format.percent(job.examined / (job.total || 1))}
            </Bar>
          )}
          <button type="button" onClick={cancel}>
            Stop
          </button>
        </>
      )}
    </>
  );
}
