import type { Delivery } from "../fila/delivery.js";
import { permanent } from "../fila/failure.js";
import type { ContinuationStore, PartResult, Plan } from "../jobs/continuation.js";
import { TRACK_HEADER } from "../jobs/headers.js";
import { ManagementError } from "../management/errors.js";
import type { MemoryBatch } from "./batch.js";
import type { Memory, SentJob } from "./memory.js";

const DEPTH_MAX = 16;

/** The continuations of `TestJobs`, which redelivers no parent. */
export class MemoryContinuations implements ContinuationStore {
  /** The batch of each parent. */
  readonly links = new Map<SentJob, MemoryBatch>();

  readonly #memory: Memory;
  /** For each final job, the number of continuations that have led to it. */
  readonly #depths = new Map<SentJob, number>();

  constructor(memory: Memory) {
    this.#memory = memory;
  }

  async isClosed(): Promise<boolean> {
    return false;
  }

  async send(delivery: Delivery, { queue, final, sendParts }: Plan): Promise<void> {
    const memory = this.#memory;
    const parent = this.#jobOf(delivery);
    const depth = (this.#depths.get(parent) ?? 0) + 1;
    if (depth > DEPTH_MAX) {
      throw invalid(`a job can continue at most ${DEPTH_MAX} times; send a new job instead`);
    }
    if (this.links.values().some((it) => it.jobs.includes(parent))) {
      throw invalid("a part cannot continue; let the final job continue instead");
    }
    const name = `continuation-${parent.id}`;
    const batch = memory.batch({ queue, name, tenant: parent.tenant });
    this.links.set(parent, batch);
    try {
      await sendParts(name, "tanda-batch");
    } finally {
      const indexOf = ({ message }: SentJob) => Number(message.idempotencyKey?.split(":")[1]);
      const parts = memory.sent.filter((it) => it.message.headers["tanda-batch"] === name);
      for (const part of parts.sort((a, b) => indexOf(a) - indexOf(b))) batch.jobs.push(part);
    }
    await memory.closeBatch(batch, {
      ...final,
      headers: { ...final.headers, [TRACK_HEADER]: name },
    });
    if (batch.final) this.#depths.set(batch.final, depth);
  }

  async *partResults(delivery: Delivery): AsyncIterable<PartResult> {
    const final = this.#jobOf(delivery);
    if (!this.#depths.has(final)) {
      const problem = "only the parts of a continuation have results; use continueWith";
      throw new ManagementError(404, "continuation_not_found", problem);
    }
    for (const part of this.#memory.batchesByFinalJob.get(final)?.jobs ?? []) {
      const { result, resultError } = this.#memory.reports.ownReportOf(part);
      yield { result, result_error: resultError };
    }
  }

  #jobOf({ id, queue }: Delivery): SentJob {
    const job = this.#memory.sent.find((it) => it.id === id) as SentJob;
    return job.message.queue === queue ? job : (this.#memory.deadLetters.get(job) as SentJob);
  }
}

function invalid(problem: string): Error {
  return permanent(new ManagementError(400, "bad_request", problem));
}
