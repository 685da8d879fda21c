import { Buffer } from "node:buffer";
import type { Attachment } from "../fila/protocol.js";
import { Arguments, andThen, type Eventually } from "./arguments.js";
import { Decoder, roundingProblem } from "./decoding.js";
import { hasBigInt } from "./integers.js";
import { type Issue, isPending, type Result, type StandardSchema } from "./schema.js";

const RESULT_BYTES_MAX = 65_536;
const PREFIX = '{"result":';

/**
 * Converts the results of one definition to and from JSON. It treats a result as the argument
 * `result`, so that the same rules apply.
 */
export class Results<Value> {
  readonly #job: string;
  readonly #encoder: Arguments<unknown>;
  readonly #decoder: Decoder<{ result: Value }> | undefined;

  constructor(job: string, schema?: StandardSchema<unknown, Value>) {
    this.#job = job;
    this.#encoder = new ResultEncoder(job, schema && asArgument(schema, withoutMessage));
    this.#decoder = schema && new Decoder(asArgument(schema, (it) => it));
  }

  /** Never throws, because the job has completed even if its result cannot travel. */
  encode(returned: unknown): Eventually<Attachment> {
    try {
      const encoded = andThen(this.#encoder.encode({ result: returned ?? null }), toJson);
      return encoded instanceof Promise ? encoded.catch(toProblem) : encoded;
    } catch (error) {
      return toProblem(error);
    }
  }

  /** Takes a value of `parseExact`. A field that the schema lacks is no error, unlike in a job. */
  decode(result: unknown): Eventually<Value> {
    const invalid = (problem: string) =>
      new TypeError(`the result of the job "${this.#job}" is invalid: ${problem}`);
    if (!this.#decoder) {
      if (hasBigInt(result)) throw invalid(roundingProblem("result"));
      return result as Value;
    }
    const decoded = this.#decoder.decode(() => structuredClone({ result }));
    return andThen(decoded, ({ args, problem = "" }) => {
      if (!args) throw invalid(problem);
      return args.result;
    });
  }
}

/** Its message quotes no value, so the broker may store it. */
class UnfitError extends TypeError {}

class ResultEncoder extends Arguments<unknown> {
  override invalid(problem: string): TypeError {
    return new UnfitError(`the result cannot be encoded: ${problem}`);
  }
}

function asArgument<T>(
  schema: StandardSchema<unknown, T>,
  describe: (issue: Issue) => Issue,
): StandardSchema<unknown, { result: T }> {
  const nest = (it: Issue) => ({ ...describe(it), path: ["result", ...(it.path ?? [])] });
  const wrap = (it: Result<T>) =>
    it.issues ? { issues: it.issues.map(nest) } : { value: { result: it.value } };
  const validate = (args: unknown) => {
    const validation = schema["~standard"].validate((args as { result: unknown }).result);
    return isPending(validation) ? validation.then(wrap) : wrap(validation);
  };
  return { "~standard": { validate } };
}

/** A validator's message may quote the value. */
function withoutMessage(): Issue {
  return { message: "the schema refuses it" };
}

function toJson({ payload }: { payload: string }): Attachment {
  const text = payload.slice(PREFIX.length, -1) || "null";
  const bytes = Buffer.byteLength(text);
  if (bytes <= RESULT_BYTES_MAX) return { kind: "json", text };
  const problem = `the result has ${bytes} bytes of JSON, and the limit is ${RESULT_BYTES_MAX}`;
  return { kind: "problem", text: `${problem}; store it elsewhere, and return its address` };
}

function toProblem(error: unknown): Attachment {
  const thrown = "the result cannot be encoded: its schema or its toJSON has thrown an error";
  const text = error instanceof UnfitError ? error.message : thrown;
  return { kind: "problem", text: text.slice(0, 1024) };
}
