import { Buffer } from "node:buffer";
import type { Delivery } from "../fila/delivery.js";
import { Continuation, type Continuations } from "./continuation.js";
import { Encoding } from "./encoding.js";
import { TRACK_HEADER } from "./headers.js";
import type { FinishedBatch, Job, JobEntry } from "./model.js";

const PROGRESS_BYTES_MAX = 1024;

export type SignalSource = { readonly signal: AbortSignal };

/** What a handler gets as its `job`. */
export class Run implements Job {
  readonly id: string;
  readonly name: string;
  readonly tenant: string;
  readonly attempt: number;
  readonly isLastAttempt: boolean;
  readonly context: Record<string, unknown> = {};
  readonly delivery: Delivery;

  readonly #source: SignalSource;
  readonly #continuations: Continuations;

  constructor(
    name: string,
    delivery: Delivery,
    limit: number,
    source: SignalSource,
    continuations: Continuations,
  ) {
    this.id = delivery.id;
    this.name = name;
    this.tenant = delivery.fairnessKey;
    this.attempt = delivery.attempt;
    this.isLastAttempt = delivery.attempt >= limit;
    this.delivery = delivery;
    this.#source = source;
    this.#continuations = continuations;
  }

  get batch(): Job["batch"] {
    const { headers } = this.delivery;
    const name = headers["x-batch"];
    if (name === undefined || !("x-batch-completed" in headers)) return undefined;
    const count = (of: string) => Number(headers[`x-batch-${of}`]);
    const counts = {
      name,
      completed: count("completed"),
      failed: count("failed"),
      removed: count("removed"),
    };
    const results: FinishedBatch["results"] = (job) =>
      this.#continuations.results(this.delivery, job.results, this.signal);
    // The method is not enumerable, so that the counts can be cloned and compared.
    return Object.defineProperty(counts, "results", { value: results }) as FinishedBatch;
  }

  get signal(): AbortSignal {
    return this.#source.signal;
  }

  progress(value: unknown): void {
    const encoding = new Encoding({ progress: value ?? null });
    const problem = encoding.problem ?? encoding.withoutSchema();
    if (problem) throw new TypeError(`the progress cannot be encoded: ${problem}`);
    const text = encoding.payload.slice('{"progress":'.length, -1) || "null";
    const bytes = Buffer.byteLength(text);
    if (bytes > PROGRESS_BYTES_MAX) {
      const advice = `pass at most ${PROGRESS_BYTES_MAX}`;
      throw new RangeError(`the progress has ${bytes} bytes of JSON; ${advice}`);
    }
    const { headers, lease } = this.delivery;
    if (TRACK_HEADER in headers) lease.sendProgress({ kind: "json", text });
  }

  continueWith(parts: Iterable<JobEntry>, final: JobEntry): Continuation {
    return new Continuation(this.#continuations, this.delivery, [...parts], final);
  }
}
