import { Buffer } from "node:buffer";
import { TandaError } from "../core/errors.js";
import type { Management } from "../management/client.js";
import { isRefusal } from "../management/errors.js";
import type { LookupOptions, MessageInfo } from "../management/model.js";
import type { StoredJob } from "./backend.js";
import type { Endpoint } from "./endpoint.js";
import type { Reference } from "./keys.js";
import type { CancelJobOptions, JobStatus } from "./model.js";
import type { Queues } from "./queues.js";

const PAGE_SIZE = 100;
// A full page stays below the client's limit on a response.
const PAGE_PAYLOAD_BYTES = 64 * 1024;
const GONE = ["message_not_found", "queue_not_found"];

/** The states of a stored message that is not waiting. */
const STATES: Record<string, JobStatus["state"]> = {
  leased: "running",
  deciding: "running",
  dead_lettering: "failed",
};
const OUTCOMES: Record<string, JobStatus["state"]> = {
  completed: "completed",
  delivered: "completed",
  dead_lettered: "failed",
  failed: "failed",
  expired: "failed",
  dropped: "failed",
  purged: "cancelled",
  cancelled: "cancelled",
  replaced: "cancelled",
};

interface Page {
  messages: {
    id: string;
    state: string;
    fairness_key: string;
    payload: string;
    payload_bytes: number;
    truncated: boolean;
    dead_letter: { reason: string; error: string | null } | null;
  }[];
  next_cursor: string | null;
}

/** Finds stored jobs through the HTTP API. It never creates a queue. */
export class Lookup {
  readonly #endpoint: Endpoint;
  readonly #management: Management;
  readonly #queues: Queues;

  constructor(endpoint: Endpoint, management: Management, queues: Queues) {
    this.#endpoint = endpoint;
    this.#management = management;
    this.#queues = queues;
  }

  /** For a broker without reports, like `cancel`. */
  async status(job: Reference, signal?: AbortSignal): Promise<JobStatus> {
    const info = await this.#find(job, (by) =>
      this.#management.show(job.queue, job.idempotencyKey, { ...by, outcome: true, signal }),
    );
    if (!info) return { state: "unknown" };
    const error = info.history.events.findLast((it) => it.error)?.error;
    return { state: stateOf(info, job.queue), id: info.id, ...(error && { error }) };
  }

  async cancel(job: Reference, { force, forgetKey }: CancelJobOptions): Promise<boolean> {
    const info = await this.#find(job, (by) =>
      this.#management.cancel(job.queue, job.idempotencyKey, { ...by, force, forgetKey }),
    );
    return info !== undefined && !info.hadLeft;
  }

  async *list(queue: string, name: string, state: "waiting" | "failed"): AsyncIterable<StoredJob> {
    const source = state === "waiting" ? queue : await this.#deadLetterQueue(queue);
    if (!source) return;
    const query = new URLSearchParams({
      header: `tanda-job:${name}`,
      limit: `${PAGE_SIZE}`,
      payload_bytes: `${PAGE_PAYLOAD_BYTES}`,
      encoding: "base64",
    });
    for (;;) {
      const path = `${this.#endpoint.queuePath(source)}/messages?${query}`;
      const page = await this.#endpoint.request<Page>("GET", path).catch(ignoreGone);
      for (const it of page?.messages ?? []) {
        if (state === "waiting" && it.state in STATES) continue;
        const payload = it.truncated
          ? await this.#wholePayload(source, it.id, it.payload_bytes)
          : Buffer.from(it.payload, "base64");
        const error = state === "failed" && (it.dead_letter?.error ?? it.dead_letter?.reason);
        if (payload) yield { id: it.id, tenant: it.fairness_key, payload, ...(error && { error }) };
      }
      if (page?.next_cursor == null) return;
      query.set("cursor", page.next_cursor);
    }
  }

  #find(job: Reference, request: (by: LookupOptions) => Promise<MessageInfo>) {
    const found = this.#queues.settings(job.queue).then((settings) => {
      const fairnessKey = settings.lookup_needs_fairness_key ? job.tenant : undefined;
      return request({ by: "idempotency_key", fairnessKey });
    });
    return found.catch(ignoreGone);
  }

  async #deadLetterQueue(queue: string) {
    const settings = await this.#queues.settings(queue).catch(ignoreGone);
    if (!settings || settings.dead_letter_queue) return settings?.dead_letter_queue;
    throw new TandaError(
      `the queue ${JSON.stringify(queue)} has no dead-letter queue that this login may read; ` +
        "set dead-letter-queue, or add the grant to consume from it",
    );
  }

  async #wholePayload(queue: string, id: string, payloadBytes: number) {
    const info = await this.#management.show(queue, id, { payloadBytes }).catch(ignoreGone);
    return info?.message?.payload;
  }
}

function stateOf({ message, outcome, queue }: MessageInfo, sentTo: string): JobStatus["state"] {
  if (!message) return OUTCOMES[outcome?.kind ?? ""] ?? "unknown";
  return queue === sentTo ? (STATES[message.state] ?? "waiting") : "failed";
}

function ignoreGone(error: unknown): undefined {
  if (isRefusal(error, ...GONE)) return undefined;
  throw error;
}
