// Finds one job by its ID, its idempotency key or its handle, even if it has left its queue.

import { ApiError, type Schemas, send } from "../../api/client";
import type { QueueId } from "../queue/Queue";
import { handleOf, parseHandle, parseKey, storedKeyOf } from "./keys";

const MESSAGE = "/api/tanda/vhosts/{vhost}/queues/{name}/messages/{id}";
const REPORT = "/api/tanda/vhosts/{vhost}/reports/{handle}";

export interface Wanted {
  text: string;
  tenant: string;
  type: string;
}

/** Without `details`, only the job's report remains. `key` is the stored key. */
export interface Job {
  queue: QueueId;
  id: string;
  key?: string;
  details?: Schemas["MessageDetails"];
  isFromReport?: boolean;
  /** The job has left, and the broker cannot confirm the wanted tenant or type. */
  isUnconfirmed?: boolean;
}

export class Lookup {
  job?: Job;
  /** The broker's sentence, if jobs of several types have the key. */
  ambiguity?: string;
  /** The places in which the job may be, but which could not be searched. */
  readonly gaps = new Set<string>();

  constructor(
    private readonly queue: QueueId,
    readonly wanted: Wanted,
  ) {}

  async run(): Promise<this> {
    this.job = await this.find();
    return this;
  }

  private async find(): Promise<Job | undefined> {
    const { text, tenant, type } = this.wanted;
    const details = /^[\da-f-]{32,36}$/i.test(text) && (await byId(this.queue, text));
    if (details) return { queue: this.queue, id: details.id, details };
    for (const key of type ? [storedKeyOf(type, tenant, text), text] : [text]) {
      const job = this.check(await this.byKey(key));
      if (job || this.ambiguity) return job;
      const reported = this.check(await this.byHandle(handleOf(this.queue.name, key)));
      // A handle has no tenant, so it also finds the job that has this key without one.
      const isUntenanted =
        tenant && reported?.isUnconfirmed && reported.id === (await this.byKey(key, ""))?.id;
      if (reported && !isUntenanted) return reported;
    }
    return this.byHandle(text);
  }

  private async byKey(key: string, tenant = this.wanted.tenant): Promise<Job | undefined> {
    const { queue } = this;
    // A queue whose tenants share their keys refuses a tenant, even the empty one.
    for (const fairness_key of [tenant || null, undefined]) {
      const query = { by: "idempotency_key", outcome: true, payload_bytes: 0, fairness_key };
      try {
        const details = await send("get", MESSAGE, { ...queue, id: key }, { query });
        const isUnconfirmed = Boolean(tenant) && !fairness_key;
        return {
          queue,
          id: details.id,
          key: details.idempotency_key ?? key,
          details,
          isUnconfirmed,
        };
      } catch (failure) {
        const error = errorOf(failure);
        if (error?.code === "keys_not_indexed") continue;
        if (error?.code !== "message_ambiguous") return ignore(failure, 404);
        if (!this.wanted.type) this.ambiguity = error.message;
        return undefined;
      }
    }
    this.gaps.add(`The dedup-key of ${queue.name} does not allow a search by idempotency key.`);
  }

  private async byHandle(handle: string): Promise<Job | undefined> {
    const parts = parseHandle(handle);
    if (!parts) return undefined;
    const queue = { ...this.queue, name: parts.queue };
    const report = await send("get", REPORT, { ...queue, handle }).catch((failure) => {
      if (failure.status === 403) this.gaps.add(`You may not read the reports of ${queue.name}.`);
      // A cluster has no reports until it is finalized.
      return ignore(failure, 403, 409);
    });
    if (!report?.id) return undefined;
    const details = await byId(queue, report.id);
    const isUnconfirmed = Boolean(this.wanted.tenant) && handle !== this.wanted.text;
    return { queue, id: report.id, key: parts.key, details, isFromReport: true, isUnconfirmed };
  }

  /** Drops a job of another tenant or type than the wanted one. */
  private check(job?: Job): Job | undefined {
    if (!job) return undefined;
    const { tenant, type } = this.wanted;
    const named = parseKey(job.key ?? "");
    const message = job.details?.message;
    const differs = (wanted: string, ...values: (string | undefined)[]) =>
      wanted && values.some((it) => it !== undefined) && !values.includes(wanted);
    if (differs(tenant, named.tenant, message?.fairness_key)) return undefined;
    if (differs(type, named.type, message ? (message.job_type ?? "") : undefined)) return undefined;
    const isKnown = message || named.type !== undefined;
    return { ...job, isUnconfirmed: !isKnown && (job.isUnconfirmed || Boolean(type)) };
  }
}

function byId(queue: QueueId, id: string) {
  const reply = send("get", MESSAGE, { ...queue, id }, { query: { payload_bytes: 0 } });
  // The text is no UUID, no job has it, or the account may only track the queue's jobs.
  return reply.catch((failure) => ignore(failure, 400, 403, 404));
}

function errorOf(failure: unknown) {
  return failure instanceof ApiError
    ? (failure.body as Schemas["ErrorResponse"])?.error
    : undefined;
}

function ignore(failure: unknown, ...statuses: number[]): undefined {
  if (!(failure instanceof ApiError && statuses.includes(failure.status))) throw failure;
}
