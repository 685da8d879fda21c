import { TandaError } from "../core/errors.js";
import type { Backend, ExistingSchedule } from "./backend.js";
import { APPLICATION_HEADER, type Change, conflictOf } from "./schedules.js";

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
    for (const change of changes) await backend.schedule(change);
    for (const { queue, name } of obsolete) await backend.deleteSchedule(queue, name);
    return obsolete.map((it) => it.name).sort();
  }

  /** Throws if the list would replace a schedule that the application may not adopt. */
  #isObsolete(old: ExistingSchedule): boolean {
    const change = this.#changes.get(old.name);
    const application = old.message.headers[APPLICATION_HEADER];
    const isOwn = application === this.#application;
    if (change?.message.queue !== old.queue) return isOwn;
    if (isOwn) return false;
    const conflict = application
      ? `belongs to the application "${application}"`
      : conflictOf(old.message, change);
    if (!conflict) return false;
    throw new TandaError(
      `the schedule "${old.name}" of the queue "${old.queue}" ${conflict}; ` +
        "use another name, or delete that schedule. No schedule was changed",
    );
  }
}
