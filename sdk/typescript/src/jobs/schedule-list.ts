import { TandaError } from "../core/errors.js";
import { JOB_HEADER } from "../fila/message.js";
import type { Backend, ExistingSchedule } from "./backend.js";
import { type Change, tenantOfSchedule } from "./schedules.js";
import { describeTenant } from "./scope.js";

const APPLICATION_HEADER = "tanda-application";

/** The schedules that an application declares. Their messages name the application. */
export class ScheduleList {
  readonly #application: string;
  readonly #changes = new Map<string, Change>();

  constructor(application: string, changes: readonly Change[]) {
    if (typeof application !== "string" || application === "") {
      throw new TypeError(`the application's name is ${JSON.stringify(application)}; pass a text`);
    }
    this.#application = application;
    for (const { message, ...change } of changes) {
      if (this.#changes.has(change.name)) {
        const problem = `the list has the schedule "${change.name}" twice`;
        throw new TypeError(`${problem}; give each its own name`);
      }
      const headers = { ...message.headers, [APPLICATION_HEADER]: application };
      this.#changes.set(change.name, { ...change, message: { ...message, headers } });
    }
  }

  /** Sets the schedules, and deletes the application's others. Returns the names of those. */
  async apply(backend: Backend): Promise<string[]> {
    const changes = [...this.#changes.values()];
    const existing = await backend.existingSchedules(changes.map((it) => it.message.queue));
    const obsolete = existing.filter((it) => this.#isObsolete(it));
    for (const { message } of changes) await backend.checkOptions(message);
    for (const { name, message, times } of changes) await backend.schedule(name, message, times);
    for (const { queue, name } of obsolete) await backend.deleteSchedule(queue, name);
    return obsolete.map((it) => it.name).sort();
  }

  /** Throws if the list would replace a schedule that the application may not adopt. */
  #isObsolete(old: ExistingSchedule): boolean {
    const change = this.#changes.get(old.name);
    const isOwn = old.message.headers[APPLICATION_HEADER] === this.#application;
    if (change?.message.queue !== old.queue) return isOwn;
    const conflict = !isOwn && conflictOf(old, change);
    if (!conflict) return false;
    throw new TandaError(
      `the schedule "${old.name}" of the queue "${old.queue}" ${conflict}; ` +
        "use another name, or delete that schedule. No schedule was changed",
    );
  }
}

function conflictOf({ message: old }: ExistingSchedule, { message, jobNames }: Change) {
  const { [APPLICATION_HEADER]: application, [JOB_HEADER]: job } = old.headers;
  if (application) return `belongs to the application "${application}"`;
  if (!jobNames.some((it) => it === job)) {
    const sent = job ? `the job "${job}"` : "a message without a job name";
    return `sends ${sent}, but the list has the job "${jobNames[0]}"`;
  }
  const [owner, caller] = [old, message].map((it) => describeTenant(tenantOfSchedule(it)));
  return owner === caller ? undefined : `has ${owner}, but the list has ${caller}`;
}
