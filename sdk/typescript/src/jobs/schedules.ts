import { TandaError } from "../core/errors.js";
import type { Log } from "../core/log.js";
import type { Management } from "../management/client.js";
import { isRefusal } from "../management/errors.js";
import { toScheduleRequest } from "../management/fields.js";
import type { ScheduleSpec } from "../management/model.js";
import type { Endpoint } from "./endpoint.js";
import type { JobMessage } from "./model.js";
import { isMissing, type Queues } from "./queues.js";

export interface Change {
  name: string;
  message: JobMessage;
  times: ScheduleSpec;
  /** The current name of the job, and then the former ones. */
  jobNames: readonly string[];
}

interface ListResponse {
  deleted: string[];
  warnings: Record<string, string[]>;
}

export function checkList(application: string, changes: readonly Change[]): void {
  if (typeof application !== "string" || application === "") {
    throw new TypeError(`the application's name is ${JSON.stringify(application)}; pass a text`);
  }
  const names = new Set<string>();
  for (const { name } of changes) {
    if (names.has(name)) {
      throw new TypeError(`the list has the schedule "${name}" twice; give each its own name`);
    }
    names.add(name);
  }
}

/** Sets schedules in a broker, and creates their missing queues. */
export class BrokerSchedules {
  readonly #endpoint: Endpoint;
  readonly #management: Management;
  readonly #queues: Queues;
  readonly #log: Log;

  constructor(endpoint: Endpoint, management: Management, queues: Queues, log: Log) {
    this.#endpoint = endpoint;
    this.#management = management;
    this.#queues = queues;
    this.#log = log;
  }

  async set({ name, message, times, jobNames }: Change): Promise<void> {
    await this.#queues.creating(message.queue, async () => {
      const spec = specOf(times, await this.#queues.adapt(message));
      await this.#management.setSchedule(message.queue, name, spec).catch((error) => {
        if (!isRefusal(error, "schedule_taken") || jobNames.length === 1) throw error;
        // A node that checks no owners would refuse the former names.
        const formerJobs = jobNames.slice(1);
        return this.#management.setSchedule(message.queue, name, { ...spec, formerJobs });
      });
    });
  }

  async setList(application: string, changes: readonly Change[]): Promise<string[]> {
    const { deleted, warnings } = await this.#put(application, changes).catch(async (error) => {
      if (!isMissing(error)) throw error;
      // A list that is refused must create no queue.
      await this.#put(application, changes, { dryRun: true });
      for (const queue of new Set(changes.map((it) => it.message.queue))) {
        await this.#queues.creating(queue, () => this.#queues.read(queue));
      }
      return this.#put(application, changes);
    });
    for (const [name, texts] of Object.entries(warnings)) {
      for (const text of texts) this.#log.write("check the cron pattern", `schedule ${name}`, text);
    }
    return deleted;
  }

  async #put(application: string, changes: readonly Change[], { dryRun = false } = {}) {
    const schedules = [];
    for (const { name, message, times, jobNames } of changes) {
      const spec = specOf(times, dryRun ? message : await this.#queues.adapt(message));
      const fields = { queue: message.queue, name, former_jobs: jobNames.slice(1) };
      schedules.push({ ...toScheduleRequest(spec), ...fields });
    }
    const path = this.#endpoint.scheduleListPath(application);
    try {
      const body = { schedules, dry_run: dryRun };
      return await this.#endpoint.request<ListResponse>("PUT", path, undefined, body);
    } catch (error) {
      if (isRefusal(error, "not_found", "method_not_allowed")) {
        error.message = "the broker has no route for a list of schedules; upgrade the broker";
      } else if (isRefusal(error, "schedule_taken")) {
        throw new TandaError(error.message);
      }
      throw error;
    }
  }
}

function specOf(times: ScheduleSpec, { payload, headers, fairnessKey }: JobMessage): ScheduleSpec {
  return { ...times, message: { payload, headers, fairnessKey } };
}
