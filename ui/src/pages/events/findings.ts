/** What the code of a finding means, as a clause. */
const CLAUSES: Record<string, string> = {
  backoff: "failed jobs wait for their retries",
  batch_failed: "a batch has failed",
  batch_idle: "an open batch is idle",
  consumer_not_acking: "a worker holds jobs without finishing them",
  cooling_down: "a tenant is cooling down",
  cost_conflict: "the declarations of a throttle count different units",
  cost_header_unset: "a throttle counts cost, but the queue has no cost header",
  cost_invalid: "jobs have an invalid cost",
  cost_missing: "jobs have no cost",
  cost_oversized: "jobs cost more than a throttle's limit",
  cost_oversized_waiting: "a job waits because it costs more than a throttle's limit",
  dead_lettering: "jobs become dead letters",
  dead_letters: "the queue has dead letters",
  dead_letters_waiting: "dead letters wait for their target",
  dropping: "the queue drops jobs",
  due_header_invalid: "jobs have an invalid due time",
  endless_postponement: "a job is postponed again and again",
  failing_tenant: "a tenant's jobs keep failing",
  failing_type: "a type of job keeps failing",
  final_job_waiting: "a batch's final job cannot be stored",
  growing: "the backlog is growing",
  late_acknowledgements: "a worker acknowledges jobs late",
  missing_handler: "workers have no handler for a type of job",
  no_consumer: "jobs wait, and no worker is connected",
  not_delivering: "the queue does not deliver its jobs",
  parked: "a script has failed on stored jobs",
  paused: "jobs wait behind a pause",
  poison_message: "a failing job blocks its ordering group",
  refusing: "the queue refuses jobs",
  retrying: "at least half of the deliveries fail",
  schedule_missed: "a schedule has missed a run",
  slow_tenant: "one tenant's slow jobs occupy most workers",
  starved_tenant: "a tenant gets no deliveries",
  throttle_buckets: "a throttle has run out of buckets",
  throttle_conflict: "the declarations of a throttle disagree",
  throttle_starvation: "jobs get no turn at a throttle",
  unavailable: "the queue is unavailable",
  unmatched_key: "no job has a value for one of the queue's keys",
  wait_exceeded: "jobs wait longer than expected",
  worker_lost: "a job repeatedly loses its worker",
};

/** Replaces the code in the summary of a finding's start or end. Other summaries stay. */
export function withoutCode(summary: string): string {
  const [, code, verb] = /^the finding (\w+) (started|ended)$/.exec(summary) ?? [];
  if (!code) return summary;
  return `a problem ${verb} (${CLAUSES[code] ?? code.replaceAll("_", " ")})`;
}
