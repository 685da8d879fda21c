import { JOB_HEADER } from "../fila/message.js";
import type { ScheduleSpec } from "../management/model.js";
import type { JobMessage } from "./model.js";
import { describeTenant } from "./scope.js";

export const APPLICATION_HEADER = "tanda-application";

export interface ScheduledJob {
  fairnessKey?: string;
  headers: Record<string, unknown>;
}

export interface Change {
  name: string;
  message: JobMessage;
  times: ScheduleSpec;
  /** The current name of the job, and then the former ones. */
  jobNames: readonly string[];
}

/** Says why `change` may not replace a schedule that sends `old`. */
export function conflictOf(old: ScheduledJob, { message, jobNames }: Change): string | undefined {
  const job = old.headers[JOB_HEADER];
  if (!jobNames.some((it) => it === job)) {
    const sent = job ? `the job "${job}"` : "a message without a job name";
    return `has ${sent} instead of the job "${jobNames[0]}"`;
  }
  const owner = tenantOf(old);
  if (owner === "" || owner === tenantOf(message)) return undefined;
  return `has ${describeTenant(owner)} instead of ${describeTenant(tenantOf(message))}`;
}

/** The HTTP API also takes a schedule's tenant from this header. */
function tenantOf({ fairnessKey, headers }: ScheduledJob): string {
  return fairnessKey || `${headers["x-fairness-key"] ?? ""}`;
}
