import type { Delivery } from "../fila/delivery.js";
import { permanent } from "../fila/failure.js";
import { isRefusal, ManagementError } from "../management/errors.js";
import { toClosingRequest, toQuery } from "../management/fields.js";
import type { ContinuationStore, PartResult, Plan } from "./continuation.js";
import type { Endpoint } from "./endpoint.js";
import type { Queues } from "./queues.js";

interface Link {
  batch: string;
  closed: boolean;
}

interface Page {
  results: PartResult[];
  next: number | null;
}

/** Uses the broker's routes for continuations. See docs/reference/reports.md. */
export class BrokerContinuations implements ContinuationStore {
  readonly #endpoint: Endpoint;
  readonly #queues: Queues;
  readonly #ensureQueues: (names: string[]) => Promise<void>;

  constructor(
    endpoint: Endpoint,
    queues: Queues,
    ensureQueues: (names: string[]) => Promise<void>,
  ) {
    this.#endpoint = endpoint;
    this.#queues = queues;
    this.#ensureQueues = ensureQueues;
  }

  async isClosed(parent: Delivery, signal: AbortSignal): Promise<boolean> {
    const path = this.#path(parent, "continuation");
    try {
      return (await this.#endpoint.request<Link>("GET", path, signal)).closed;
    } catch (error) {
      if (isRefusal(error, "continuation_not_found")) return false;
      throw error;
    }
  }

  async send(parent: Delivery, plan: Plan, signal: AbortSignal): Promise<void> {
    const { queue, parts, final } = plan;
    const queues = this.#queues;
    await this.#ensureQueues([queue, final.queue]);
    const settings = await queues.require(queue, [
      "has_reports",
      "batch_header",
      "has_idempotency_keys",
    ]);
    // An option that a queue would ignore must fail the attempt before the link is stored.
    for (const part of parts) await queues.adapt(part);
    const { payload, headers } = await queues.adapt(final);
    const closing = toClosingRequest({ queue: final.queue, payload, headers });
    const body = { queue, parts: parts.length, ...closing };
    const post = (route: string) =>
      this.#endpoint.request<Link>("POST", this.#path(parent, route), signal, body).catch(classify);
    const { batch, closed } = await post("continuation");
    if (closed) return;
    await plan.sendParts(batch, settings.batch_header as string);
    await post("continuation/close");
  }

  async *partResults(final: Delivery, signal: AbortSignal): AsyncIterable<PartResult> {
    const { "x-batch": batch, "x-batch-queue": batchQueue } = final.headers;
    for (let from: number | null = 0; from !== null;) {
      const path = this.#path(final, "part-results", { batch, batchQueue, from });
      const page: Page = await this.#endpoint.getExact(path, signal);
      yield* page.results;
      from = page.next;
    }
  }

  #path({ queue, id, attempt, redrives }: Delivery, route: string, fields = {}): string {
    const query = toQuery({ attempt, redrives, ...fields });
    return `${this.#endpoint.queuePath(queue)}/messages/${id}/${route}?${query}`;
  }
}

/** Marks the refusals that a retry would get again. */
function classify(error: unknown): never {
  const isInvalid = error instanceof ManagementError && error.status === 400;
  throw isInvalid || isRefusal(error, "continuation_conflict") ? permanent(error) : error;
}
