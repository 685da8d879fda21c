import { errorText } from "../core/error-text.js";
import { TandaError } from "../core/errors.js";
import { checkResult } from "../fila/handler.js";
import type { Dispatcher } from "../jobs/dispatcher.js";
import { Jobs } from "../jobs/jobs.js";
import type { JobHandler, JobsOptions } from "../jobs/model.js";
import { TestDelivery } from "./delivery.js";
import { Memory, type SentJob } from "./memory.js";

const FOLLOW_UP_RUNS_MAX = 10_000;

/**
 * A `Jobs` that records its sends, and runs them only in `drain`. It drops duplicates, but
 * simulates no delays, retries, fairness or `unique`. Calls of `client` and `management` fail.
 */
export class TestJobs extends Jobs {
  /** The jobs in the order of their sends, including those that have run. */
  readonly sent: SentJob[];
  /** The schedules by name. They never send their jobs. */
  readonly schedules: Memory["schedules"];

  readonly #memory: Memory;

  constructor(options: JobsOptions = {}) {
    const memory = new Memory();
    super(options, memory);
    this.#memory = memory;
    this.sent = memory.sent;
    this.schedules = memory.schedules;
  }

  /**
   * Runs each waiting job once, and then the jobs that those send, through the middleware. If a
   * handler throws, its job fails and `drain` throws that error. The next call runs its
   * `onDeadLetter` job, its handler on `NAME.dlq`, and the postponed jobs. Without `handlers`, the
   * call uses those that were passed to `start`. A final job waits for its batch. The call throws
   * once it has run 10,000 jobs that were sent during it.
   */
  async drain(handlers?: readonly JobHandler[]): Promise<void> {
    const dispatchers = handlers ? this.dispatchers(handlers) : [...this.#memory.dispatchers];
    const earlier = this.sent.length;
    let followUpRuns = 0;
    const dispatcherOf = (job: SentJob) =>
      dispatchers.find((it) => it.queue === job.message.queue && it.has(job.name));
    const runDeadLetter = async (job: SentJob) => {
      const letter = this.#memory.deadLetters.get(job);
      const dispatcher = letter?.state === "waiting" && dispatcherOf(letter);
      if (dispatcher) await run(this.#memory, letter, dispatcher);
    };
    // The iteration also visits the jobs that the handlers add.
    for (const [index, job] of this.sent.entries()) {
      await runDeadLetter(job);
      if (job.state !== "waiting") continue;
      if (this.#memory.batchesByFinalJob.get(job)?.releaseFinalJob() === false) continue;
      const dispatcher = dispatcherOf(job);
      if (!dispatcher) {
        throw new TandaError(`the job "${job.name}" has no handler; pass one to drain`);
      }
      if (index >= earlier && ++followUpRuns > FOLLOW_UP_RUNS_MAX) {
        const runs = FOLLOW_UP_RUNS_MAX.toLocaleString("en");
        throw new TandaError(
          `drain has run ${runs} jobs that other jobs sent, and "${job.name}" is next; ` +
            "drain ignores delays, so let a job that sends itself stop in this test",
        );
      }
      await run(this.#memory, job, dispatcher);
      await runDeadLetter(job);
    }
  }
}

async function run(memory: Memory, job: SentJob, dispatcher: Dispatcher): Promise<void> {
  const delivery = new TestDelivery({ ...job.message, id: job.id });
  const cancellation = memory.reports.onStart(job, delivery.lease);
  try {
    const returned = await dispatcher.handle(delivery, cancellation);
    checkResult(returned);
    cancellation.signal.throwIfAborted();
    await dispatcher.complete(delivery, returned, cancellation);
    cancellation.signal.throwIfAborted();
    const { settlement = { kind: "ack" } } = delivery;
    if (settlement.kind === "reject") memory.fail(job, settlement.reason);
    else job.state = settlement.kind === "ack" ? "completed" : "waiting";
  } catch (error) {
    // A worker also ignores the outcome of a cancelled handler.
    if (cancellation.signal.aborted) return;
    memory.fail(job, errorText(error));
    throw error;
  } finally {
    memory.reports.onEnd(job);
  }
}
