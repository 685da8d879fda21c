import type { ApiError, Schemas } from "../../api/client";
import { queueHref } from "../../components/links";
import { Notice } from "../../components/status";
import type { QueueId } from "../queue/Queue";
import { Sentence } from "../queue/Sentence";

/** Explains how to track jobs, for one of which the broker knows nothing. */
export function Departed(props: { queue: QueueId; error: ApiError; wasSeen: boolean }) {
  const { queue, error, wasSeen } = props;
  const hint = (error.body as Schemas["ErrorResponse"] | undefined)?.error?.hint;
  const since = hint?.match(/ since .* UTC/)?.[0] ?? "";
  return (
    <Notice
      tone="info"
      title={`The job has left ${queue.name}${wasSeen ? "" : ", or never existed"}.`}
    >
      <p>
        <Sentence text={`The broker has no history of it${since}.`} />
      </p>
      <p class="muted">
        To track a job, send it with an idempotency key or the option <code>track</code>, and search
        for its key or handle in <a href={queueHref(queue, "messages")}>the Jobs tab</a>. With{" "}
        <a href={queueHref(queue, "settings")}>the setting</a> <code>history: all</code>, a queue
        also keeps the timelines of its recent successful jobs.
      </p>
    </Notice>
  );
}
