import { AsyncLocalStorage } from "node:async_hooks";
import { randomUUID } from "node:crypto";
import { integer, messageOf } from "../core/errors.js";
import { checkOptions, type Known } from "../core/unknown-options.js";
import { permanent } from "../fila/failure.js";
import { checkHandler } from "../fila/handler.js";
import { JOB_HEADER, prepare, toKey } from "../fila/message.js";
import type { Key } from "../fila/model.js";
import { Arguments, andThen } from "./arguments.js";
import { ON_DEAD_LETTER_HEADER, RESERVED_HEADERS, TRACK_HEADER } from "./headers.js";
import { scoped, toHandle } from "./keys.js";
import type {
  Job,
  JobEntry,
  JobHandler,
  JobMessage,
  JobOptions,
  PrepareOptions,
  Received,
  Returnable,
  ScheduleEntry,
  ScheduleOptions,
  SendOptions,
} from "./model.js";
import { PREPARE_OPTIONS, SCHEDULE_OPTIONS } from "./options.js";
import { Results } from "./results.js";
import type { StandardSchema } from "./schema.js";

export const COST_HEADER = "tanda-cost";
export const UNIQUE_HEADER = "tanda-unique";

const OPTIONS: Known<JobOptions<never>> = {
  queue: true,
  schema: true,
  attempts: true,
  backoff: true,
  timeoutMs: true,
  formerNames: true,
  formerArguments: true,
  unique: true,
  onDeadLetter: true,
};

/** @internal The tenant of the running handler. */
export const currentTenant = new AsyncLocalStorage<string>();
/** @internal The queues for which the process has a definition with `unique`. */
export const uniqueQueues = new Set<string>();

/** Defines a job. Its arguments have the type of `schema`, or the type that you pass as `Input`. */
export function defineJob<Input extends object = Record<string, unknown>, Args = Received<Input>>(
  name: string,
  options: JobOptions<Input, Args> = {},
): JobDefinition<Input, Args> {
  if (typeof name !== "string" || name === "") {
    throw new TypeError(`the job's name is ${JSON.stringify(name)}; pass a text`);
  }
  checkOptions("defineJob", options, OPTIONS);
  const { attempts, backoff, timeoutMs, schema, unique } = options;
  if (attempts !== undefined) integer("attempts", attempts, 1);
  if (timeoutMs !== undefined) integer("timeoutMs", timeoutMs, 1);
  if (backoff) {
    checkOptions("backoff", backoff, { initialMs: true, maxMs: true });
    const initialMs = integer("backoff.initialMs", backoff.initialMs, 0);
    integer("backoff.maxMs", backoff.maxMs, initialMs, Number.MAX_SAFE_INTEGER);
  }
  checkSchema(name, schema);
  const definition = new JobDefinition(name, options);
  checkOnDeadLetter(definition);
  if (unique) uniqueQueues.add(definition.queue);
  return definition;
}

/**
 * The name, queue, arguments and result of a job, which its senders and its workers share. The
 * handler returns `Returned`, and a reader of its result gets `Result`.
 */
export class JobDefinition<Input, Args = Received<Input>, Returned = unknown, Result = unknown> {
  readonly name: string;
  readonly queue: string;
  /** The current name, and then the former ones. */
  readonly names: readonly string[];
  readonly options: Readonly<Omit<JobOptions<Input, never>, "schema">> & {
    readonly schema?: StandardSchema<unknown, Args>;
  };
  /** @internal */
  readonly results: Results<Result>;

  readonly #arguments: Arguments<Args>;

  /** @internal */
  constructor(
    name: string,
    options: JobOptions<Input, Args>,
    resultSchema?: StandardSchema<unknown, Result>,
  ) {
    this.name = name;
    this.queue = options.queue ?? "jobs";
    this.names = [...new Set([name].concat(options.formerNames ?? []))];
    this.options = { ...options };
    this.#arguments = new Arguments(name, options.schema, options.formerArguments);
    this.results = new Results(name, resultSchema);
  }

  /**
   * Returns a copy of the definition whose result has the type of `schema`, or the type that you
   * pass as `T`. A result travels as an argument does, but may be any JSON value.
   */
  returns<T, Output = Received<T>>(
    schema?: StandardSchema<T, Output>,
  ): JobDefinition<Input, Args, T, Output> {
    checkSchema(this.name, schema);
    return new JobDefinition(this.name, this.options as JobOptions<Input, Args>, schema);
  }

  /**
   * Pairs the job with a function, for `Jobs.run`. Returning completes the job, and throwing fails
   * the attempt. Throwing a `PermanentError` fails the job without a retry. The broker keeps the
   * return value of a tracked job.
   */
  handle(handler: (args: Args, job: Job) => Returnable<Returned>): JobHandler {
    checkHandler(handler);
    const run: JobHandler["run"] = (job, postpone) =>
      andThen(this.#arguments.decode(job.delivery.payload), ({ args, problem, unknown }) => {
        // A newer sender may also have omitted an argument that this schema requires.
        if (unknown !== undefined) {
          const argument = `the argument ${JSON.stringify(unknown)} of the job "${this.name}"`;
          const reason = `the worker does not know ${argument}`;
          if (postpone) return postpone(reason);
          throw new TypeError(reason);
        }
        if (problem !== undefined) throw permanent(this.#arguments.invalid(problem));
        return handler(args as Args, job);
      });
    return { definition: this, run };
  }

  /** Returns the handle that a send with `track` and these options returns, without I/O. */
  handleOf(options: { idempotencyKey: Key; tenant?: Key }): string {
    checkOptions("handleOf", options, { idempotencyKey: true, tenant: true });
    const key = keyText("idempotencyKey", options?.idempotencyKey);
    return toHandle(this.queue, scoped(this.name, tenantOf(options.tenant), key));
  }

  /**
   * Like `Jobs.prepare`, for code that has no client, and so no middleware. The call cannot await
   * an asynchronous schema. It skips such a schema, and throws if `unique` or an argument such as a
   * `Date` depends on it.
   */
  message(args: Input, options: PrepareOptions = {}): JobMessage {
    checkOptions("message", options, PREPARE_OPTIONS);
    const encoded = this.#arguments.encodeNow(args);
    if (this.options.unique && !("args" in encoded)) throw this.#arguments.asynchronous();
    return this.#build(encoded, options);
  }

  /** Returns the arguments of `Jobs.send` as an item for `Jobs.sendMany` or `Job.continueWith`. */
  entry(args: Input, options: SendOptions = {}): JobEntry {
    return { definition: this, args, options };
  }

  /** Returns the arguments of `Jobs.schedule` as an item for `Jobs.setSchedules`. */
  scheduleEntry(name: string, args: Input, options: ScheduleOptions): ScheduleEntry {
    const given: Record<string, unknown> = { ...options };
    const refused = ["delayMs", "idempotencyKey", "track"].find((it) => given[it] != null);
    if (refused) throw new TypeError(`the schedule "${name}" cannot have ${refused}; remove it`);
    checkOptions("scheduleEntry", options, SCHEDULE_OPTIONS);
    return { definition: this, name: keyText("the schedule's name", name), args, options };
  }

  /** @internal Like `message`, but returns a promise if the schema is asynchronous. */
  validMessage(args: Input, options: PrepareOptions): JobMessage | Promise<JobMessage> {
    return andThen(this.#arguments.encode(args), (it) => this.#build(it, options));
  }

  /** @internal Throws if the arguments do not fit, unless the schema is asynchronous. */
  check(args: unknown): void {
    this.#arguments.encodeNow(args);
  }

  /** @internal Returns `undefined` for arguments that do not fit. */
  async decode(payload: Uint8Array): Promise<Args | undefined> {
    return (await this.#arguments.decode(payload)).args;
  }

  #build({ payload, args }: { payload: string; args?: Args }, options: PrepareOptions): JobMessage {
    const { name, queue } = this;
    const { unique, schema, onDeadLetter } = this.options;
    // Without a schema, the handler gets what JSON gives, such as the text of a time.
    const keyArgs = unique && !schema ? JSON.parse(payload) : args;
    const tenant = tenantOf(options.tenant);
    const scope = (what: string, key: Key) => scoped(name, tenant, keyText(what, key));
    const { priority, ttlMs, delayMs, cost, track } = options;
    const idempotencyKey = options.idempotencyKey ?? (track ? randomUUID() : undefined);
    if (idempotencyKey === "") {
      throw new TypeError("idempotencyKey is empty, so all such jobs would be duplicates; omit it");
    }
    const headers: Record<string, string> = Object.assign({}, options.headers);
    const reserved = options.headers && RESERVED_HEADERS.find((it) => it in headers);
    if (reserved) throw new TypeError(`only Tanda may set the header ${reserved}; remove it`);
    const key = idempotencyKey === undefined ? undefined : scope("idempotencyKey", idempotencyKey);
    headers["content-type"] = "application/json";
    headers[JOB_HEADER] = name;
    if (track && key) headers[TRACK_HEADER] = key;
    if (onDeadLetter) headers[ON_DEAD_LETTER_HEADER] = onDeadLetter.name;
    if (cost !== undefined) headers[COST_HEADER] = costText(cost);
    if (unique) headers[UNIQUE_HEADER] = scope("the result of unique", unique(keyArgs as never));
    const prepared = prepare({ queue, payload, headers, priority, ttlMs, delayMs }, {});
    return {
      queue,
      payload,
      headers: prepared.headers ?? headers,
      fairnessKey: tenant || undefined,
      idempotencyKey: key,
      delayMs: prepared.delayMs,
    };
  }
}

export function tenantOf(given: Key | undefined): string {
  return keyText("tenant", given ?? currentTenant.getStore() ?? "");
}

function checkSchema(name: string, schema: StandardSchema<unknown> | undefined): void {
  if (schema && !schema["~standard"]) {
    throw new TypeError(`the schema of "${name}" has no "~standard"; pass a Standard Schema`);
  }
}

function checkOnDeadLetter({ name, queue, options }: JobDefinition<never, unknown>): void {
  const { onDeadLetter: job } = options;
  if (job === undefined) return;
  const invalid = (problem: string) => new TypeError(`onDeadLetter of "${name}" ${problem}`);
  if (!job?.options) throw invalid("is no definition; pass the result of defineJob");
  if (job.queue !== queue) throw invalid(`has the queue "${job.queue}"; give it "${queue}"`);
  if (job.options.onDeadLetter) throw invalid("has an onDeadLetter itself; remove that one");
  try {
    job.check({ name, args: null, error: "the job has failed" });
  } catch (error) {
    throw invalid(`must take name, error, and args that may be null: ${messageOf(error)}`);
  }
}

function costText(cost: number): string {
  return `${integer("cost", cost > 0 ? Math.ceil(cost) : cost, 0, Number.MAX_SAFE_INTEGER)}`;
}

/** A missing field would otherwise give all jobs the key "undefined". */
function keyText(what: string, key: Key): string {
  const text = toKey<never>(what, key);
  if (typeof text === "string") return text;
  throw new TypeError(`${what} has the type ${typeof key}; use a string or a number`);
}
