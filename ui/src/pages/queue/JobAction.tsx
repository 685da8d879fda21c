// A button that counts messages with a dry run, and then redrives or removes only those.

import type { ComponentChildren } from "preact";
import type { Values } from "../../components/form";
import { type Plan, PlannedAction } from "../../components/PlannedAction";
import * as format from "../../format";
import { ForgetKey, forgetsKey } from "./ForgetKey";
import { countOf, type Filter, type Job, type JobKind, REMOVAL, runJob } from "./jobs";
import type { QueueId } from "./Queue";
import { describeCount, JobDetails } from "./RecentJobs";

/** The dialog closes after this time even if the job still runs. */
const WAIT_MS = 3000;

export function JobAction(props: {
  label: string;
  title: string;
  primary?: boolean;
  kind: JobKind;
  queue: QueueId;
  filter: Filter;
  count?: number;
  /** The page to show once the task has ended. */
  page?: string[];
  /** Describes the messages that the filter selects. */
  children: ComponentChildren;
}) {
  const { label, title, primary, kind, queue, filter } = props;
  const danger = kind === REMOVAL;
  const run = async (counted: Job, values: Values) => {
    const body = {
      filter,
      count: countOf(counted),
      before: counted.tail,
      forget_key: forgetsKey(values),
    };
    const job = await runJob(kind, queue, body, AbortSignal.timeout(WAIT_MS));
    if (job.state === "running") return `The ${kind.noun} continues in the background.`;
    const skipped = job.skipped ? `, ${format.count(job.skipped)} skipped` : "";
    return { notice: `${describeCount(job)}${skipped}.`, page: props.page };
  };
  const plan = async (_: unknown, signal: AbortSignal): Promise<Plan> => {
    const job = await runJob(kind, queue, { filter, count: props.count, dry_run: true }, signal);
    const effects = (
      <>
        {props.children}
        <div class="job">
          <p>
            <strong>{describeCount(job)}</strong> from {queue.name}.
            {danger && " You cannot undo this."}
          </p>
          <JobDetails job={job} vhost={queue.vhost} />
        </div>
        {danger && countOf(job) > 0 && <ForgetKey />}
      </>
    );
    return { effects, run: countOf(job) > 0 ? (values) => run(job, values) : undefined };
  };
  return <PlannedAction {...{ label, title, primary, danger, plan }} />;
}
