import { AsyncLocalStorage } from "node:async_hooks";
import { noop } from "../core/async.js";
import { integer } from "../core/errors.js";
import { Log } from "../core/log.js";
import { checkOptions, type Known } from "../core/unknown-options.js";
import { permanent } from "../fila/failure.js";
import { checkHandler } from "../fila/handler.js";
import { JOB_HEADER, prepare, toKey } from "../fila/message.js";
import type { Key } from "../fila/model.js";
import { encodingProblem } from "./encoding.js";
import { scoped } from "./keys.js";
import type {
  Job,
  JobHandler,
  JobMessage,
  JobOptions,
  MessageOptions,
  ScheduleEntry,
  ScheduleOptions,
} from "./model.js";
import { MESSAGE_OPTIONS, SCHEDULE_OPTIONS } from "./options.js";
import { describeIssues, isPending, type StandardSchema, type Validation } from "./schema.js";
import { UniqueKey } from "./unique.js";

export const COST_HEADER = "tanda-cost";
export const UNIQUE_HEADER = "tanda-unique";

const OPTIONS: Known<JobOptions<never>> = {
  queue: true,
  schema: true,
  attempts: true,
  backoff: true,
  timeoutMs: true,
  formerNames: true,
  unique: true,
};

/** For the calls that have no client. */
const defaultLog = new Log();

/** @internal The tenant of the running handler. */
export const currentTenant = new AsyncLocalStorage<string>();
/** @internal The queues for which the process has a definition with `unique`. */
export const uniqueQueues = new Set<string>();

/** Defines a job. Its arguments have the type of `schema`, or the type that you pass as `Input`. */
export function defineJob<Input extends object = Record<string, unknown>, Args = Input>(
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
  if (schema && !schema["~standard"]) {
    throw new TypeError(`the schema of "${name}" has no "~standard"; pass a Standard Schema`);
  }
  const definition = new JobDefinition(name, options);
  if (unique) uniqueQueues.add(definition.queue);
  return definition;
}

/** The name, queue and arguments of a job, which its senders and its workers share. */
export class JobDefinition<Input, Args = Input> {
  readonly name: string;
  readonly queue: string;
  /** The current name, and then the former ones. */
  readonly names: readonly string[];
  readonly options: Readonly<Omit<JobOptions<Input>, "schema">> & {
    readonly schema?: StandardSchema<unknown, Args>;
  };

  readonly #uniqueKey: UniqueKey | undefined;

  /** @internal */
  constructor(name: string, options: JobOptions<Input, Args>) {
    this.name = name;
    this.queue = options.queue ?? "jobs";
    this.names = [...new Set([name].concat(options.formerNames ?? []))];
    this.options = { ...options };
    this.#uniqueKey = options.unique ? new UniqueKey(name, options.unique) : undefined;
  }

  /**
   * Pairs the job with a function, for `Jobs.run`. Returning completes the job, and throwing fails
   * the attempt. Throwing a `PermanentError` fails the job without a retry.
   */
  handle(handler: (args: Args, job: Job) => unknown): JobHandler {
    checkHandler(handler);
    const run = (job: Job) => {
      const args = this.decode(job.delivery.json({ permanent: true }));
      return this.options.schema
        ? Promise.resolve(args).then((it) => handler(it, job))
        : handler(args as Args, job);
    };
    return { definition: this, run };
  }

  /**
   * Builds the job's message, which `Jobs.sendMessage` sends, for example from an outbox. The call
   * uses the schema only for the key of `unique`, so it accepts arguments that the schema refuses.
   */
  message(args: Input, options: MessageOptions = {}): JobMessage {
    checkOptions("message", options, MESSAGE_OPTIONS);
    const payload = this.#encode(args);
    const validation = this.#uniqueKey && this.#validate(payload);
    const unique = this.#uniqueKey?.derive(args as object, validation, defaultLog);
    return this.#build(payload, unique, options);
  }

  /** Returns the arguments of `Jobs.schedule` as an item for `Jobs.setSchedules`. */
  scheduleEntry(name: string, args: Input, options: ScheduleOptions): ScheduleEntry {
    const given: Record<string, unknown> = { ...options };
    const refused = ["delayMs", "idempotencyKey", "track"].find((it) => given[it] != null);
    if (refused) throw new TypeError(`the schedule "${name}" cannot have ${refused}; remove it`);
    checkOptions("scheduleEntry", options, SCHEDULE_OPTIONS);
    return { definition: this, name: keyText("the schedule's name", name), args, options };
  }

  /**
   * @internal Like `message`, but also decodes the payload as a worker will, so that the sender
   * learns of invalid arguments. Returns a promise only with a schema.
   */
  validMessage(args: Input, options: MessageOptions, log: Log): JobMessage | Promise<JobMessage> {
    const payload = this.#encode(args);
    const validation = this.#validate(payload);
    const unique = this.#uniqueKey?.derive(args as object, validation, log);
    const message = this.#build(payload, unique, options);
    return validation ? this.#valueOf(validation).then(() => message) : message;
  }

  /** @internal Returns a promise only with a schema, because each promise costs CPU time. */
  decode(json: unknown): Args | Promise<Args> {
    if (typeof json !== "object" || json === null || Array.isArray(json)) {
      throw permanent(this.#invalid("they are not an object"));
    }
    const { schema } = this.options;
    return schema ? this.#valueOf(schema["~standard"].validate(json)) : (json as Args);
  }

  #encode(args: Input): string {
    const problem = encodingProblem(args);
    if (problem) throw this.#invalid(problem);
    const payload = JSON.stringify(args);
    if (!payload?.startsWith("{")) throw this.#invalid("they are not an object");
    return payload;
  }

  /** A validator's exception becomes a rejection, which the caller may ignore. */
  #validate(payload: string): Validation<Args> | undefined {
    let validation: Validation<Args> | undefined;
    try {
      validation = this.options.schema?.["~standard"].validate(JSON.parse(payload));
    } catch (error) {
      validation = Promise.reject(error);
    }
    if (validation && isPending(validation)) validation.then(noop, noop);
    return validation;
  }

  #valueOf(validation: Validation<Args>): Promise<Args> {
    return Promise.resolve(validation).then((result) => {
      if (result.issues) throw permanent(this.#invalid(describeIssues(result.issues)));
      return result.value;
    });
  }

  #build(payload: string, unique: Key | undefined, options: MessageOptions): JobMessage {
    const { name, queue } = this;
    const tenant = tenantOf(options.tenant);
    const scope = (what: string, key: Key) => scoped(name, tenant, keyText(what, key));
    const { priority, ttlMs, delayMs, cost, idempotencyKey } = options;
    if (idempotencyKey === "") {
      throw new TypeError("idempotencyKey is empty, so all such jobs would be duplicates; omit it");
    }
    const headers: Record<string, string> = Object.assign({}, options.headers);
    headers["content-type"] = "application/json";
    headers[JOB_HEADER] = name;
    if (cost !== undefined) headers[COST_HEADER] = costText(cost);
    if (this.#uniqueKey) headers[UNIQUE_HEADER] = scope("the result of unique", unique as Key);
    const prepared = prepare({ queue, payload, headers, priority, ttlMs, delayMs }, {});
    return {
      queue,
      payload,
      headers: prepared.headers ?? headers,
      fairnessKey: tenant || undefined,
      idempotencyKey: idempotencyKey == null ? undefined : scope("idempotencyKey", idempotencyKey),
      delayMs: prepared.delayMs,
    };
  }

  #invalid(problem: string): TypeError {
    return new TypeError(`the arguments of the job "${this.name}" are invalid: ${problem}`);
  }
}

export function tenantOf(given: Key | undefined): string {
  return keyText("tenant", given ?? currentTenant.getStore() ?? "");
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
