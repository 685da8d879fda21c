import { TandaError } from "../core/errors.js";
import { JOB_HEADER } from "../fila/message.js";
import type { JobMessage } from "../jobs/model.js";
import type { Change } from "../jobs/schedules.js";
import { describeTenant } from "../jobs/scope.js";
import { ManagementError } from "../management/errors.js";
import type { ScheduleSpec } from "../management/model.js";

const APPLICATION_HEADER = "tanda-application";

/** Sets schedules in a map, by the broker's rules. */
export class MemorySchedules {
  readonly #all: Map<string, ScheduleSpec & { job: JobMessage }>;

  constructor(all: Map<string, ScheduleSpec & { job: JobMessage }>) {
    this.#all = all;
  }

  async set(change: Change): Promise<void> {
    const conflict = this.#conflict(change);
    if (conflict) throw new ManagementError(409, "schedule_taken", conflict);
    this.#all.set(change.name, { ...change.times, job: change.message });
  }

  async setList(application: string, changes: readonly Change[]): Promise<string[]> {
    for (const change of changes) {
      const conflict = this.#conflict(change, application);
      if (conflict) throw new TandaError(conflict);
    }
    const queues = new Map(changes.map((it) => [it.name, it.message.queue]));
    const deleted = [...this.#all]
      .filter(([, { job }]) => job.headers[APPLICATION_HEADER] === application)
      .filter(([name, { job }]) => queues.get(name) !== job.queue)
      .map(([name]) => name);
    for (const name of deleted) this.#all.delete(name);
    for (const { name, message, times } of changes) {
      const headers = { ...message.headers, [APPLICATION_HEADER]: application };
      this.#all.set(name, { ...times, job: { ...message, headers } });
    }
    return deleted.sort();
  }

  #conflict({ name, message, jobNames }: Change, application?: string): string | undefined {
    const old = this.#all.get(name)?.job;
    if (old?.queue !== message.queue) return undefined;
    const { [APPLICATION_HEADER]: owner, [JOB_HEADER]: job = "" } = old.headers;
    const tenant = tenantOf(old);
    let isOwn = jobNames.includes(job) && (tenant === "" || tenant === tenantOf(message));
    let cause = `sends the job "${job}" for ${describeTenant(tenant)}`;
    if (owner && application) {
      isOwn = owner === application;
      cause = `belongs to the application "${owner}"`;
    }
    return isOwn ? undefined : `the schedule "${name}" ${cause}; use another name`;
  }
}

/** The HTTP API also takes a schedule's tenant from this header. */
function tenantOf({ fairnessKey, headers }: JobMessage): string {
  return fairnessKey || (headers["x-fairness-key"] ?? "");
}
