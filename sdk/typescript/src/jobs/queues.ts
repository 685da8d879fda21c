import { noop } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import { hasCode } from "../fila/errors.js";
import { JOB_HEADER, PRIORITY_HEADER, TTL_HEADER } from "../fila/message.js";
import { isRefusal, ManagementError } from "../management/errors.js";
import { ownValue, type Setting } from "../management/settings.js";
import { COST_HEADER, UNIQUE_HEADER, uniqueQueues } from "./definition.js";
import type { Endpoint } from "./endpoint.js";
import { ON_DEAD_LETTER_HEADER } from "./headers.js";
import { isHostFailure } from "./hosts.js";
import { settingsOf } from "./limits.js";
import type { JobMessage, QueueLimits } from "./model.js";
import type { SendDeadline } from "./send-deadline.js";

const CACHE_MS = 60_000;
const NEW_QUEUE = {
  "max-attempts": 35,
  "retry-backoff": "exponential",
  "retry-initial-ms": 1000,
  "retry-max-ms": 3_600_000,
  "retry-jitter": 20,
  fairness: "time",
  "priority-header": PRIORITY_HEADER,
  "ttl-header": TTL_HEADER,
  "batch-header": "tanda-batch",
  "cost-header": COST_HEADER,
  "type-header": JOB_HEADER,
};
const UNIQUE = {
  "ordering-key": [`header:${UNIQUE_HEADER}`],
  "missing-ordering-key": "unordered",
  debounce: 0,
};
const UNIQUE_ADVICE =
  `ordering-key: ["header:${UNIQUE_HEADER}"], missing-ordering-key: unordered and debounce: 0, ` +
  "which take effect only once the queue and its dead-letter queue are empty, " +
  "or give the job a new queue";
/** The option that depends on each field of the route, and the queue's setting for it. */
const FEATURES = {
  priority_header: ["priority", `priority-header, such as ${PRIORITY_HEADER}`],
  ttl_header: ["ttlMs", `ttl-header, such as ${TTL_HEADER}`],
  cost_header: ["cost", `cost-header, such as ${COST_HEADER}`],
  batch_header: ["a batch", "batch-header, such as tanda-batch"],
  unique_header: ["unique", UNIQUE_ADVICE],
  has_idempotency_keys: ["idempotencyKey or track", "dedup-key to the idempotency key"],
} as const;
const DEFAULT_HEADERS = [
  ["priority_header", PRIORITY_HEADER],
  ["ttl_header", TTL_HEADER],
  ["cost_header", COST_HEADER],
  ["unique_header", UNIQUE_HEADER],
] as const;

type Feature = keyof typeof FEATURES | "has_reports";

/** The response of the route `job-settings`. */
export type JobSettings = Record<Extract<Feature, `${string}_header`>, string | null> & {
  max_attempts: number | null;
  has_default_attempts?: boolean;
  has_idempotency_keys: boolean;
  has_reports?: boolean;
  lookup_needs_fairness_key: boolean;
  dead_letter_queue: string | null;
  loses_failed_jobs?: boolean;
};

/** Creates missing queues, and caches their settings. */
export class Queues {
  readonly #endpoint: Endpoint;
  readonly #limits: ReadonlyMap<string, QueueLimits>;
  readonly #cache = new Map<string, { settings: JobSettings; expiresAt: number }>();
  readonly #reads = new Map<string, Promise<JobSettings>>();
  readonly #creations = new Map<string, Promise<void>>();

  constructor(endpoint: Endpoint, limits: ReadonlyMap<string, QueueLimits> = new Map()) {
    this.#endpoint = endpoint;
    this.#limits = limits;
  }

  async applyLimits(): Promise<void> {
    for (const [queue, limits] of this.#limits) {
      const path = `${this.#endpoint.queuePath(queue)}/settings`;
      const read = () => this.#endpoint.request<{ settings: { throttles: Setting } }>("GET", path);
      const { settings } = await this.creating(queue, read);
      const throttles = ownValue(settings.throttles) as { name: string }[] | null;
      const changes = settingsOf(queue, limits, throttles ?? []);
      if (Object.keys(changes).length > 0) {
        await this.#endpoint.request("PATCH", path, undefined, changes);
      }
    }
  }

  /** Runs `work`. If the queue is missing, this creates it and runs `work` once more. */
  creating<T>(queue: string, work: () => Promise<T>, deadline?: SendDeadline): Promise<T> {
    return work().catch((error) => {
      if (!isMissing(error)) throw error;
      const create = () => shared(this.#creations, queue, () => this.#create(queue));
      const repeat = () => work().catch((error) => Promise.reject(explained(error, queue)));
      return (deadline ? deadline.run(create) : create()).then(repeat);
    });
  }

  async settings(queue: string): Promise<JobSettings> {
    const cached = this.#fresh(queue);
    return cached ? cached.settings : this.read(queue);
  }

  /** Returns the cached settings at once, and refreshes old ones in the background. */
  peek(queue: string): JobSettings | undefined {
    const cached = this.#cache.get(queue);
    if (!this.#fresh(queue)) {
      // A request that keeps failing must not be repeated for each job.
      if (cached) cached.expiresAt = performance.now() + CACHE_MS;
      this.read(queue).catch(noop);
    }
    return cached?.settings;
  }

  read(queue: string): Promise<JobSettings> {
    return shared(this.#reads, queue, async () => {
      let settings = this.#cache.get(queue)?.settings;
      try {
        const path = `${this.#endpoint.queuePath(queue)}/job-settings`;
        settings = await this.#endpoint.request<JobSettings>("GET", path);
      } catch (error) {
        if (isRefusal(error, "not_found")) {
          error.message += "; upgrade the broker, or check the URL";
        }
        if (!settings || !isHostFailure(error)) throw error;
      }
      this.#cache.set(queue, { settings, expiresAt: performance.now() + CACHE_MS });
      return settings;
    });
  }

  /** Returns the settings, unless the queue would delete a failed job or ignore a feature. */
  async require(queue: string, features: Feature[]): Promise<JobSettings> {
    const cached = this.#fresh(queue)?.settings;
    if (cached && suits(cached, features)) return cached;
    const settings = await this.read(queue);
    if (settings.loses_failed_jobs) {
      throw new TandaError(
        `the queue "${queue}" has no dead-letter target, so it would delete a failed job; ` +
          `run \`tanda queue update ${queue} --dead-letter-queue true\`, or set expect-drops`,
      );
    }
    const missing = features.find((it) => !settings[it]);
    if (!missing) return settings;
    if (missing === "has_reports") {
      throw new TandaError(
        `the broker of the queue "${queue}" does not support onDeadLetter, continueWith, or a ` +
          "final job without always; upgrade it, and run `tanda cluster finalize`",
      );
    }
    const [option, setting] = FEATURES[missing];
    throw new TandaError(`the queue "${queue}" would ignore ${option}; set its ${setting}`);
  }

  /** Moves the message's options from the default headers to those that its queue reads. */
  async adapt(message: JobMessage): Promise<JobMessage> {
    const adapted = this.adaptFromCache(message);
    return (
      adapted ?? withHeadersOf(await this.require(message.queue, featuresOf(message)), message)
    );
  }

  /** Like `adapt`, if the cached settings suffice. It does not wait for their refresh. */
  adaptFromCache(message: JobMessage): JobMessage | undefined {
    const settings = this.#cache.has(message.queue) ? this.peek(message.queue) : undefined;
    if (!settings || !suits(settings, featuresOf(message))) return undefined;
    return withHeadersOf(settings, message);
  }

  #fresh(queue: string) {
    const cached = this.#cache.get(queue);
    return cached && performance.now() < cached.expiresAt ? cached : undefined;
  }

  async #create(queue: string): Promise<void> {
    this.#cache.delete(queue);
    const source = sourceOf(queue);
    try {
      await (source ? this.creating(source, () => this.read(source)) : this.#post(queue));
    } catch (error) {
      if (!isRefusal(error, "forbidden")) throw error;
      const problem = `the queue "${queue}" is missing, and creating it needs the grant admin`;
      const advice = `create "${source ?? queue}", or add that grant`;
      throw new ManagementError(403, "forbidden", `${problem}; ${advice}`);
    }
    // A read that began before the creation may not find the queue.
    this.#reads.delete(queue);
  }

  async #post(queue: string): Promise<void> {
    const path = `${this.#endpoint.queuePath(queue)}/settings`;
    const limits = settingsOf(queue, this.#limits.get(queue));
    const settings = { ...NEW_QUEUE, ...(uniqueQueues.has(queue) && UNIQUE), ...limits };
    await this.#endpoint.request("POST", path, undefined, settings).catch((error) => {
      if (!isRefusal(error, "queue_exists")) throw error;
    });
  }
}

export function isMissing(error: unknown): boolean {
  return hasCode(error, "QueueNotFound") || isRefusal(error, "queue_not_found");
}

/** Returns `NAME` for `NAME.dlq`, which the broker creates only together with that queue. */
function sourceOf(queue: string): string | undefined {
  return /^(.+)\.dlq$/s.exec(queue)?.[1];
}

/** Explains why a dead-letter queue is still missing although its source exists. */
function explained(error: unknown, queue: string): unknown {
  const source = sourceOf(queue);
  if (!source || !isMissing(error)) return error;
  return new TandaError(
    `the queue "${source}" exists, but has no dead-letter queue "${queue}"; ` +
      `run \`tanda queue update ${source} --dead-letter-queue true\`, ` +
      "or define the job on the queue that receives its dead letters",
    { cause: error },
  );
}

function suits(settings: JobSettings, features: Feature[]): boolean {
  return !settings.loses_failed_jobs && features.every((it) => settings[it]);
}

function featuresOf({ headers, idempotencyKey }: JobMessage): Feature[] {
  const features: Feature[] = [];
  for (const [feature, name] of DEFAULT_HEADERS) if (name in headers) features.push(feature);
  if (idempotencyKey) features.push("has_idempotency_keys");
  if (ON_DEAD_LETTER_HEADER in headers) features.push("has_reports");
  return features;
}

function withHeadersOf(settings: JobSettings, message: JobMessage): JobMessage {
  const moved = DEFAULT_HEADERS.filter(
    ([it, name]) => name in message.headers && settings[it] !== name,
  );
  if (moved.length === 0) return message;
  const names = new Map<string, string | null>(moved.map(([it, name]) => [name, settings[it]]));
  const headers = Object.entries(message.headers).map(([it, text]) => [names.get(it) ?? it, text]);
  return { ...message, headers: Object.fromEntries(headers) };
}

/** Lets concurrent calls for one queue share a request. */
function shared<T>(running: Map<string, Promise<T>>, queue: string, start: () => Promise<T>) {
  const request = running.get(queue) ?? start().finally(() => running.delete(queue));
  running.set(queue, request);
  return request;
}
