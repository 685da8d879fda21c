import { backoff, sleep } from "../core/async.js";
import { withUnknownOutcome } from "../core/errors.js";
import { Log } from "../core/log.js";
import type { Abortable } from "../core/options.js";
import {
  ABORTABLE,
  checkClientOptions,
  checkOptions,
  type Known,
} from "../core/unknown-options.js";
import { toKey } from "../fila/message.js";
import type { Key, MessageInput, Throttle } from "../fila/model.js";
import type { Producer } from "../fila/producer.js";
import { isRefusal, ManagementError } from "./errors.js";
import {
  type ScheduleResponse,
  toClosingRequest,
  toControls,
  toJobBatch,
  toMessageInfo,
  toQuery,
  toRemovalStatus,
  toRequest,
  toSchedule,
  toScheduleRequest,
} from "./fields.js";
import { Http, queuePath, segment, stringify } from "./http.js";
import { closeIfComplete, sendJobs, toJobs } from "./job-batches.js";
import type * as model from "./model.js";
import { compare, DEFAULTS, type Setting } from "./settings.js";

const OPTIONS: Known<model.ManagementOptions> = {
  apiKey: true,
  token: true,
  username: true,
  password: true,
  vhost: true,
  tls: true,
  timeoutMs: true,
  log: true,
};
const LOOKUP: Known<model.LookupOptions> = { by: true, fairnessKey: true, signal: true };

interface RemovalJob extends model.Removal {
  id: string;
  state: string;
  error: string | null;
}

interface RemovalsResponse {
  removals: object[];
  missing_nodes?: object[];
}

type Page<T> = Record<"schedules" | "batches", T[]> & { next_cursor: string | null };

/**
 * Creates queues and schedules, and controls jobs, through the broker's HTTP API. It needs no
 * `close`, and repeats no change that may have taken effect.
 */
export class Management {
  readonly #http: Pick<Http, "request">;
  readonly #log: Log;
  readonly #vhost: string | undefined;

  /** `url` is the broker's HTTP listener, such as `http://127.0.0.1:15672`. */
  constructor(url: string, options?: model.ManagementOptions);
  /** @internal */
  constructor(http: Pick<Http, "request">, options: model.ManagementOptions);
  constructor(url: string | Pick<Http, "request">, options: model.ManagementOptions = {}) {
    this.#log = new Log(options.log);
    checkClientOptions("Management", options, OPTIONS);
    this.#http = typeof url === "object" && "request" in url ? url : new Http(url, options);
    this.#vhost = options.vhost === undefined ? undefined : segment("vhost", options.vhost);
  }

  /**
   * Creates a queue unless it exists, and returns whether it did. If the queue has other values for
   * these settings, `update` changes them. Without it, the call accepts a value that an update has
   * replaced and keeps the newer one, and fails with `settings_differ` for any other value.
   * `priority-header` and `ttl-header` default to the headers that `send` uses.
   */
  async ensureQueue(
    queue: string,
    settings: model.Settings = {},
    options: Abortable & { update?: boolean } = {},
  ): Promise<boolean> {
    checkOptions("ensureQueue", options, { update: true, signal: true });
    const { update = false, signal } = options;
    const path = `${this.#path(queue)}/settings`;
    const wanted: model.Settings = JSON.parse(stringify(settings));
    try {
      await this.#http.request("POST", path, signal, { ...DEFAULTS, ...wanted });
      return true;
    } catch (error) {
      if (!isRefusal(error, "queue_exists")) throw error;
    }
    const current: { settings: Record<string, Setting> } = await this.#http.request(
      "GET",
      path,
      signal,
    );
    const { changes, conflicts } = compare(wanted, current.settings, update);
    if (conflicts.length > 0 && !update) {
      const problem = `the queue "${queue}" has other settings: ${conflicts.join("; ")}`;
      throw new ManagementError(409, "settings_differ", `${problem}; pass update to change them`);
    }
    if (Object.keys(changes).length > 0) await this.#http.request("PATCH", path, signal, changes);
    return false;
  }

  /** Stops the deliveries of a queue or one fairness key, for `durationMs` or until `resume`. */
  pause(queue: string, options: model.PauseScope & { durationMs?: number } = {}): Promise<void> {
    return this.#control(queue, "pause", options);
  }

  /** Ends a pause. Resuming a queue leaves its fairness keys paused. */
  resume(queue: string, options: model.PauseScope = {}): Promise<void> {
    return this.#control(queue, "resume", options);
  }

  /** Gives one fairness key its own concurrency limit or weight. */
  limitKey(queue: string, fairnessKey: Key, limits: model.KeyLimits & Abortable): Promise<void> {
    return this.#control(queue, "limit", { ...limits, fairnessKey });
  }

  /**
   * Replaces the limits that queues and policies give one bucket. An empty list restores them.
   * `bucket` has a value for each part of the throttle's key. If the throttle counts cost, a limit's
   * `maxDeliveries` is the total cost.
   */
  async setBucketLimits(
    throttle: string,
    bucket: Key | Key[],
    limits: Throttle["limits"],
    options: Abortable = {},
  ): Promise<void> {
    checkOptions("setBucketLimits", options, ABORTABLE);
    const { signal } = options;
    const query = this.#vhost === undefined ? "" : `?vhost=${this.#vhost}`;
    const path = `/api/tanda/throttles/${segment("the throttle", throttle)}/limits${query}`;
    await this.#http.request("PUT", path, signal, {
      bucket: [bucket].flat().map((it) => toKey("the bucket", it)),
      limits: limits.map((it) => toRequest(it)),
    });
  }

  /** Returns a queue's pauses, cooldowns and limits. */
  async controls(queue: string, options: model.ControlsOptions = {}): Promise<model.Controls> {
    checkOptions("controls", options, { fairnessKey: true, signal: true });
    const { fairnessKey, signal } = options;
    const path = `${this.#path(queue)}/controls?${toQuery({ fairnessKey })}`;
    return toControls(await this.#http.request("GET", path, signal));
  }

  /** Returns a message of the queue or its dead-letter queue, with its failed attempts. */
  async show(queue: string, id: Key, options: model.ShowOptions = {}): Promise<model.MessageInfo> {
    checkOptions("show", options, { ...LOOKUP, payloadBytes: true, outcome: true });
    return this.#message("GET", queue, id, options);
  }

  /** Removes a message without dead-lettering it. A leased message needs `force`. */
  async cancel(
    queue: string,
    id: Key,
    options: model.CancelOptions = {},
  ): Promise<model.MessageInfo> {
    checkOptions("cancel", options, { ...LOOKUP, force: true, forgetKey: true });
    return this.#message("DELETE", queue, id, options);
  }

  /** Ends a message's delay or backoff. */
  async release(
    queue: string,
    id: Key,
    options: model.ReleaseOptions = {},
  ): Promise<model.MessageInfo> {
    checkOptions("release", options, { ...LOOKUP, payloadBytes: true });
    return this.#message("POST", queue, id, options, "/release");
  }

  /**
   * Removes the matching messages, and waits for the result. Leased ones need `force`. The broker
   * continues a removal whose call is aborted or loses its connection.
   */
  async remove(
    queue: string,
    filter: model.Filter,
    { signal, force, forgetKey, ...options }: model.RemoveOptions = {},
  ): Promise<model.Removal> {
    const path = `${this.#path(queue)}/removals`;
    const flags = { force: force ?? false, forgetKey: forgetKey ?? false };
    const body = toRequest({ ...options, ...flags, filter: toRequest(filter) });
    let job = await this.#http.request<RemovalJob>("POST", path, signal, body);
    try {
      for (let polls = 0; job.state === "running"; polls++) {
        await sleep(backoff(polls, 20, 1000), signal);
        job = await this.#http.request("GET", `${path}/${segment("the job", job.id)}`, signal);
      }
    } catch (error) {
      throw withUnknownOutcome(error);
    }
    const { state, error, matched, removed, skipped } = job;
    if (state === "done") return { matched, removed, skipped };
    const problem = `the removal ended after ${removed} messages: ${error ?? state}`;
    throw new ManagementError(409, `removal_${state}`, `${problem}; run it again for the rest`);
  }

  /** Returns the running and recently ended removals of a queue. */
  async removals(queue: string, options: Abortable = {}): Promise<model.RemovalList> {
    checkOptions("removals", options, ABORTABLE);
    const { signal } = options;
    const path = `${this.#path(queue)}/removals`;
    const list = await this.#http.request<RemovalsResponse>("GET", path, signal);
    return { removals: list.removals.map(toRemovalStatus), partial: !!list.missing_nodes?.length };
  }

  /** Stops a removal, and returns its final counts. The removed messages do not return. */
  async cancelRemoval(
    queue: string,
    id: string,
    options: Abortable = {},
  ): Promise<model.RemovalStatus> {
    checkOptions("cancelRemoval", options, ABORTABLE);
    const { signal } = options;
    const path = `${this.#path(queue)}/removals/${segment("the removal", id)}`;
    return toRemovalStatus(await this.#http.request("DELETE", path, signal));
  }

  /** Removes the waiting messages of all fairness keys, and returns their number. */
  async purge(
    queue: string,
    { forgetKey, before, signal, ...rest }: model.PurgeOptions = {},
  ): Promise<number> {
    // The broker would ignore an option such as `fairnessKey` or `dryRun`, and purge everything.
    const [unknown] = Object.keys(rest);
    if (unknown !== undefined) {
      throw new TypeError(`purge has no option ${unknown}; use remove to select messages`);
    }
    const path = `${this.#path(queue)}/purge?${toQuery({ forgetKey, before })}`;
    return (await this.#http.request<{ purged: number }>("POST", path, signal)).purged;
  }

  /**
   * Creates or changes a schedule, which stores a message in the queue at set times. An unchanged
   * one keeps its state, so an application can call this at every start. The call fails with
   * `schedule_taken` if the existing schedule has another tenant or job name, and with
   * `too_many_schedules` at the queue's limit.
   */
  async setSchedule(
    queue: string,
    name: Key,
    { signal, ...spec }: model.ScheduleSpec & model.ScheduleReplacement & Abortable,
  ): Promise<model.Schedule> {
    const path = this.#schedulePath(queue, name);
    const body = toScheduleRequest(spec);
    const schedule = toSchedule(await this.#http.request("PUT", path, signal, body));
    for (const warning of schedule.warnings ?? []) {
      this.#log.write("check the cron pattern", `schedule ${schedule.name}`, warning);
    }
    return schedule;
  }

  /** Deletes a schedule, but not its messages. A missing one gives `schedule_not_found`. */
  async deleteSchedule(queue: string, name: Key, options: Abortable = {}): Promise<void> {
    checkOptions("deleteSchedule", options, ABORTABLE);
    const { signal } = options;
    await this.#http.request("DELETE", this.#schedulePath(queue, name), signal);
  }

  /** Returns a queue's schedules by name. */
  async schedules(queue: string, filter: model.ScheduleFilter = {}): Promise<model.Schedule[]> {
    checkOptions("schedules", filter, { fairnessKey: true, signal: true });
    return (await this.#list<ScheduleResponse>(queue, "schedules", filter)).map(toSchedule);
  }

  /**
   * Sends jobs with the batch's header and fairness key, waits for their confirms, and closes the
   * batch. If a send fails, the call throws its error and does not close the batch. If all jobs
   * have idempotency keys, the call is safe to repeat within the queue's `dedup-window`.
   */
  async sendJobBatch(
    producer: Pick<Producer, "sendBatch">,
    queue: string,
    name: Key,
    messages: Iterable<MessageInput>,
    { finalJob, ...options }: model.SendJobBatchOptions = {},
  ): Promise<model.JobBatch> {
    const { fairnessKey, signal } = options;
    const path = this.#batchPath(queue, name, options, "/close");
    const given = [...messages];
    // With jobs, an unknown batch means that they are elsewhere, so no final job may run.
    const body = toClosingRequest(finalJob, given.length === 0);
    const header = await this.#batchHeader(queue, signal);
    const jobs = toJobs(given, { queue, name, fairnessKey, header });
    const { stored, duplicates } = await sendJobs(jobs, async (window) => ({
      keys: window.map((it) => it.idempotencyKey),
      results: await producer.sendBatch(window, { signal }),
    }));
    const close = async () =>
      toJobBatch(await this.#http.request("POST", path, signal, { ...body, duplicates }));
    return closeIfComplete(stored, () => this.jobBatch(queue, name, options), close);
  }

  /** Lets a batch finish once it has no pending job. */
  async closeJobBatch(
    queue: string,
    name: Key,
    given: model.CloseJobBatchOptions = {},
  ): Promise<model.JobBatch> {
    // In the signature, the internal `duplicates` would break the declaration file.
    const { finalJob, allowEmpty, duplicates, ...options } = given;
    const path = this.#batchPath(queue, name, options, "/close");
    const body = { ...toClosingRequest(finalJob, allowEmpty), duplicates };
    return toJobBatch(await this.#http.request("POST", path, options.signal, body));
  }

  /** Removes a batch's waiting and running jobs, and its final job. */
  async cancelJobBatch(
    queue: string,
    name: Key,
    { block, ...options }: model.CancelJobBatchOptions = {},
  ): Promise<model.JobBatch> {
    const path = this.#batchPath(queue, name, options, "/cancel") + (block ? "&block=true" : "");
    return toJobBatch(await this.#http.request("POST", path, options.signal));
  }

  /** Returns a batch's progress. A missing one gives `batch_not_found`. */
  async jobBatch(
    queue: string,
    name: Key,
    options: model.JobBatchOptions = {},
  ): Promise<model.JobBatch> {
    const path = this.#batchPath(queue, name, options);
    return toJobBatch(await this.#http.request("GET", path, options.signal));
  }

  /** Returns a queue's matching batches, by fairness key and name. */
  async jobBatches(queue: string, filter: model.JobBatchFilter = {}): Promise<model.JobBatch[]> {
    checkOptions("jobBatches", filter, { fairnessKey: true, state: true, signal: true });
    return (await this.#list<object>(queue, "batches", filter)).map(toJobBatch);
  }

  async #batchHeader(queue: string, signal?: AbortSignal) {
    const path = `${this.#path(queue)}/batch-header`;
    return (await this.#http.request<{ batch_header: unknown }>("GET", path, signal)).batch_header;
  }

  async #list<T>(queue: string, route: "schedules" | "batches", { signal, ...filter }: Abortable) {
    const query = new URLSearchParams(Object.entries(toRequest(filter)));
    const found: T[] = [];
    for (;;) {
      const path = `${this.#path(queue)}/${route}?${query}`;
      const page = await this.#http.request<Page<T>>("GET", path, signal);
      found.push(...page[route]);
      if (page.next_cursor == null) return found;
      query.set("cursor", page.next_cursor);
    }
  }

  #batchPath(queue: string, name: Key, options: model.JobBatchOptions, action = ""): string {
    // A batch that is closed without its misspelled final job cannot get that job later.
    const unknown = Object.keys(options).find((it) => it !== "fairnessKey" && it !== "signal");
    if (unknown !== undefined) {
      const advice = unknown === "then" ? "use finalJob" : "check its spelling";
      throw new TypeError(`this call has no option ${unknown}; ${advice}`);
    }
    const batch = segment("the name", toKey<never>("the name", name));
    const query = toQuery({ fairnessKey: options.fairnessKey });
    return `${this.#path(queue)}/batches/${batch}${action}?${query}`;
  }

  #schedulePath(queue: string, name: Key): string {
    return `${this.#path(queue)}/schedules/${segment("the name", toKey<never>("the name", name))}`;
  }

  async #control(queue: string, action: string, { signal, ...fields }: model.PauseScope) {
    const body = toRequest(fields, ["limit", "weight"]);
    // These routes have no form for the caller's default virtual host.
    const vhost = this.#vhost ?? (await this.#vhostOf(queue, signal));
    const path = `/api/queues/${vhost}/${segment("the queue", queue)}/${action}`;
    await this.#http.request("PUT", path, signal, body);
  }

  async #vhostOf(queue: string, signal?: AbortSignal): Promise<string> {
    const path = `${this.#path(queue)}/controls`;
    const { vhost } = await this.#http.request<{ vhost: string }>("GET", path, signal);
    return segment("vhost", vhost);
  }

  async #message(
    method: string,
    queue: string,
    id: Key,
    options: model.ShowOptions & model.CancelOptions,
    suffix = "",
  ) {
    const { by = "id", fairnessKey, payloadBytes, force, forgetKey, outcome, signal } = options;
    const query = toQuery({ by, fairnessKey, payloadBytes, force, forgetKey, outcome });
    const path = `${this.#path(queue)}/messages/${segment("the ID", toKey<never>("the ID", id))}${suffix}?${query}`;
    return toMessageInfo(await this.#http.request(method, path, signal));
  }

  #path(queue: string): string {
    return queuePath(queue, this.#vhost);
  }
}
