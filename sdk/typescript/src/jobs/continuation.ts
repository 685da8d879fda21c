import { AsyncLocalStorage } from "node:async_hooks";
import { checkOptions } from "../core/unknown-options.js";
import type { Delivery } from "../fila/delivery.js";
import { permanent } from "../fila/failure.js";
import { JOB_HEADER } from "../fila/message.js";
import { tenantOf } from "./definition.js";
import { TRACK_HEADER } from "./headers.js";
import { type SendManyError, sendInWindows } from "./many.js";
import type { JobEntry, JobMessage } from "./model.js";
import { PREPARE_OPTIONS } from "./options.js";
import { NoResultError } from "./report.js";
import type { Results } from "./results.js";
import { describeTenant, tenantIn } from "./scope.js";
import type { Sender } from "./sender.js";

/** The jobs of a continuation. */
export interface Plan {
  /** The queue of the parts. */
  queue: string;
  /** The middleware has not run for these jobs. */
  parts: JobMessage[];
  /** The middleware has run for this job. */
  final: JobMessage;
  /** Sends the parts through the middleware. `header` is their queue's `batch-header`. */
  sendParts(batch: string, header: string): Promise<void>;
}

export interface PartResult {
  result?: unknown;
  result_error?: string | null;
}

/** Where the continuations are: in a broker, or in memory for tests. */
export interface ContinuationStore {
  /** Whether an earlier attempt has sent the whole continuation. */
  isClosed(parent: Delivery, signal: AbortSignal): Promise<boolean>;
  /** Links the parent to a batch, sends the parts, and closes the batch. */
  send(parent: Delivery, plan: Plan, signal: AbortSignal): Promise<void>;
  partResults(final: Delivery, signal: AbortSignal): AsyncIterable<PartResult>;
}

/** The parts and the final job with which a job continues. `Job.continueWith` creates it. */
export class Continuation {
  /** @internal */
  readonly send: (signal: AbortSignal) => Promise<void>;
  // A private field keeps other objects from having this type.
  readonly #parent: Delivery;

  /** @internal */
  constructor(continuations: Continuations, parent: Delivery, parts: JobEntry[], final: JobEntry) {
    this.#parent = parent;
    for (const entry of [...parts, final]) checkEntry(entry, parent);
    const queues = [...new Set(parts.map((it) => it.definition.queue))];
    if (queues.length > 1) {
      throw invalid(`has parts in the queues "${queues[0]}" and "${queues[1]}"; use one queue`);
    }
    if (final.options.delayMs != null) throw invalid("has a final job with delayMs; remove it");
    // The send middleware sees the handler's context, such as its span.
    this.send = AsyncLocalStorage.bind((signal: AbortSignal) =>
      continuations.send(this.#parent, parts, final, signal),
    );
  }
}

/** Sends the continuations of a client's workers, and reads their results. */
export class Continuations {
  readonly store: ContinuationStore;

  readonly #sender: Sender;

  constructor(store: ContinuationStore, sender: Sender) {
    this.store = store;
    this.#sender = sender;
  }

  async send(parent: Delivery, entries: JobEntry[], last: JobEntry, signal: AbortSignal) {
    const build = async ({ definition, args, options }: JobEntry) =>
      definition.validMessage(args as never, { ...options, tenant: parent.fairnessKey });
    const parts = await Promise.all(entries.map(build));
    const final = await this.#sender.prepare(await build(last));
    checkTenant(tenantIn(final), final.headers[JOB_HEADER], parent);
    const sendParts = async (batch: string, header: string) => {
      const send = ([index, part]: [number, JobMessage]) =>
        this.#sender.sendFinished(part, signal, (it) => {
          checkTenant(tenantIn(it), it.headers[JOB_HEADER], parent);
          const idempotencyKey = `${batch}:${index}`;
          const headers = { ...it.headers, [header]: batch, [TRACK_HEADER]: idempotencyKey };
          return { ...it, idempotencyKey, headers };
        });
      await sendInWindows(parts.entries(), send).catch((error: SendManyError) => {
        throw error.cause;
      });
    };
    const { queue } = parts[0] ?? final;
    await this.store.send(parent, { queue, parts, final, sendParts }, signal);
  }

  async *results<Value>(final: Delivery, results: Results<Value>, signal: AbortSignal) {
    let index = 0;
    for await (const { result, result_error: reason } of this.store.partResults(final, signal)) {
      if (reason != null) throw new NoResultError(`part ${index} has no result: ${reason}`);
      yield results.decode(result ?? null);
      index++;
    }
  }
}

function checkEntry(entry: JobEntry, parent: Delivery): void {
  if (!entry?.definition) throw invalid("has a job without a definition; pass job.entry(args)");
  const { definition, options } = entry;
  checkOptions("continueWith", options, PREPARE_OPTIONS);
  const own = options.track ? "track" : options.idempotencyKey != null && "idempotencyKey";
  if (own) throw invalid(`has the job "${definition.name}" with ${own}; remove that option`);
  checkTenant(tenantOf(options.tenant ?? parent.fairnessKey), definition.name, parent);
}

function checkTenant(tenant: string, job: string | undefined, { fairnessKey }: Delivery): void {
  if (tenant === fairnessKey) return;
  const advice = `give it ${describeTenant(fairnessKey)}, like its parent`;
  throw invalid(`has the job "${job}" with ${describeTenant(tenant)}; ${advice}`);
}

/** A retry would make the same mistake. */
function invalid(problem: string): Error {
  return permanent(new TypeError(`the continuation ${problem}`));
}
