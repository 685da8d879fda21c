import { noop } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import type { Log } from "../core/log.js";
import { JOB_HEADER } from "../fila/message.js";
import { ManagementError } from "../management/errors.js";
import type { ScheduleSpec } from "../management/model.js";
import type { Backend, ScheduledJob } from "./backend.js";
import type { JobMessage } from "./model.js";
import { describeTenant } from "./scope.js";

export interface Change {
  name: string;
  message: JobMessage;
  times: ScheduleSpec;
  /** The current name of the job, and then the former ones. */
  jobNames: readonly string[];
}

/** Sets schedules, without replacing those of other tenants. */
export class Schedules {
  readonly #backend: Backend;
  readonly #log: Log;
  readonly #latest = new Map<string, Promise<void>>();

  constructor(backend: Backend, log: Log) {
    this.#backend = backend;
    this.#log = log;
  }

  /** Calls for one schedule run in turn, because concurrent ones would all find it missing. */
  set(change: Change): Promise<void> {
    const key = JSON.stringify([change.message.queue, `${change.name}`]);
    const previous = this.#latest.get(key)?.catch(noop) ?? Promise.resolve();
    const current = previous.then(() => this.#replace(change));
    this.#latest.set(key, current);
    return current.finally(() => this.#latest.get(key) === current && this.#latest.delete(key));
  }

  async #replace({ name, message, times, jobNames }: Change): Promise<void> {
    const subject = `the schedule "${name}" of the queue "${message.queue}"`;
    const existing = await this.#backend.scheduledJob(message.queue, name).catch((error) => {
      if (!(error instanceof ManagementError && error.status === 403)) throw error;
      const problem = `the login may not read ${subject}, which could belong to another tenant`;
      this.#log.write("a schedule is not checked", `${problem}; add the grant to consume`);
    });
    if (existing && tenantOfSchedule(existing) !== tenantOfSchedule(message)) {
      const [owner, caller] = [existing, message].map((it) => describeTenant(tenantOfSchedule(it)));
      throw new TandaError(
        `${subject} belongs to ${owner}, but this call is for ${caller}; ` +
          "a queue's schedules share their names, so include the tenant in the name",
      );
    }
    await this.#backend.schedule(name, message, times);
    const previous = existing?.headers[JOB_HEADER];
    if (!existing || jobNames.some((it) => it === previous)) return;
    const before = previous === undefined ? "a message without a job name" : `"${previous}"`;
    const problem = `${subject} sent ${before}, and now sends "${jobNames[0]}"`;
    this.#log.write("a schedule has another job", `${problem}; to keep both, use two names`);
  }
}

/** The HTTP API also takes a schedule's tenant from this header. */
export function tenantOfSchedule({ fairnessKey, headers }: ScheduledJob): string {
  return fairnessKey || `${headers["x-fairness-key"] ?? ""}`;
}
