import { QueueLink } from "../../components/links";
import { Badge, Time } from "../../components/values";
import * as format from "../../format";
import { hrefWith } from "../../state/route";
import { useReport } from "../report/reports";
import { State } from "./content";
import { handleOf } from "./keys";
import type { Job } from "./lookup";

/** The address has the key or the handle, because the broker cannot tell them from the ID. */
export function jobHref({ queue, id, key, isFromReport }: Job): string {
  const filters = key && isFromReport ? { handle: handleOf(queue.name, key) } : { key };
  return hrefWith(["queues", queue.vhost, queue.name, "messages", id], filters);
}

/** Says where a job is or how it has ended, and links to its report. */
export function FoundMessage({ job }: { job: Job }) {
  const { id, key, details } = job;
  const { message, outcome, history } = details ?? {};
  const queue = { ...job.queue, name: details?.queue ?? job.queue.name };
  const hasPage = message || Boolean(history?.events.length);
  const { report } = useReport(queue.vhost, key && handleOf(job.queue.name, key), id);
  return (
    <p>
      {message && <State queue={queue} message={message} />}
      {outcome && <Badge>{format.words(outcome.kind)}</Badge>} Job{" "}
      {hasPage ? (
        <a class="name" href={jobHref(job)}>
          {id}
        </a>
      ) : (
        id
      )}{" "}
      {message ? "is in" : "left"} <QueueLink {...queue} />
      {outcome && (
        <>
          {" "}
          <Time at={outcome.at_ms} />: {outcome.summary}
        </>
      )}
      .
      {report && (
        <>
          {" "}
          Its <a href={jobHref({ ...job, isFromReport: true })}>report</a> has the state{" "}
          {report.state}.
        </>
      )}
    </p>
  );
}
