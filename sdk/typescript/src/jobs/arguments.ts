import { noop } from "../core/async.js";
import { permanent } from "../fila/failure.js";
import { type Decoded, Decoder, roundingProblem } from "./decoding.js";
import { Encoding } from "./encoding.js";
import { parseArguments, parseExact } from "./integers.js";
import { type Container, isContainer } from "./path.js";
import type { StandardSchema } from "./schema.js";

/** A promise only with an asynchronous schema, because each promise costs CPU time. */
export type Eventually<T> = T | Promise<T>;

/** A payload, and the arguments that its handler will get. */
export interface Encoded<Args> {
  payload: string;
  args: Args;
}

const TOO_DEEP =
  "the payload's JSON is nested too deeply for the call stack, which holds a few thousand levels; " +
  "flatten it";

const strictDecoder = new TextDecoder("utf-8", { fatal: true });

/** Converts the arguments of one definition to and from JSON, without changing a value. */
export class Arguments<Args> {
  readonly #job: string;
  readonly #decoder: Decoder<Args> | undefined;

  constructor(job: string, schema?: StandardSchema<unknown, Args>, former?: readonly string[]) {
    this.#job = job;
    this.#decoder = schema && new Decoder(schema, former);
  }

  /** Also decodes the payload as a worker will, so that the sender learns of any problem. */
  encode(input: unknown): Eventually<Encoded<Args>> {
    return this.#check(input, this.#write(input));
  }

  /** Like `encode`, but skips an asynchronous schema. It returns no `args` then. */
  encodeNow(input: unknown): { payload: string; args?: Args } {
    const encoding = this.#write(input);
    const encoded = this.#check(input, encoding);
    if (!(encoded instanceof Promise)) return encoded;
    encoded.catch(noop);
    if (encoding.needsSchema) throw this.asynchronous();
    return { payload: encoding.payload };
  }

  /** The error for a payload that is no JSON object is permanent. */
  decode(payload: Uint8Array): Eventually<Decoded<Args>> {
    let text: string;
    let json: unknown;
    let rounded: string | undefined;
    try {
      text = strictDecoder.decode(payload);
      ({ json, rounded } = parseArguments(text));
    } catch (error) {
      if (error instanceof RangeError) throw permanent(new RangeError(TOO_DEEP));
      // The parser's error quotes the payload, which must not reach a log.
      throw permanent(new SyntaxError("the payload is not valid JSON"));
    }
    if (!isContainer(json) || Array.isArray(json)) return { problem: "they are not an object" };
    if (this.#decoder) {
      const copies = [json];
      return this.#decoder.decode(() => copies.pop() ?? (parseExact(text) as Container));
    }
    return rounded === undefined ? { args: json as Args } : { problem: roundingProblem(rounded) };
  }

  invalid(problem: string): TypeError {
    return new TypeError(`the arguments of the job "${this.#job}" are invalid: ${problem}`);
  }

  asynchronous(): TypeError {
    const problem = `message cannot await the schema of the job "${this.#job}"`;
    return new TypeError(`${problem}; use a synchronous schema, or send the job`);
  }

  #write(input: unknown): Encoding {
    const encoding = new Encoding(input);
    if (encoding.problem) throw this.invalid(encoding.problem);
    if (!encoding.payload.startsWith("{")) throw this.invalid("they are not an object");
    return encoding;
  }

  #check(input: unknown, encoding: Encoding): Eventually<Encoded<Args>> {
    const { payload } = encoding;
    if (!this.#decoder) {
      const problem = encoding.withoutSchema();
      if (problem) throw this.invalid(problem);
      return { payload, args: input as Args };
    }
    const parse = () => parseExact(payload) as Container;
    return andThen(this.#decoder.decode(parse), ({ args, problem, unknown }) => {
      if (problem === undefined && unknown !== undefined) {
        throw this.invalid(`the schema lacks ${unknown}; remove it, or add it to the schema`);
      }
      problem ??= encoding.needsSchema ? encoding.unrestored(parse(), args) : undefined;
      if (problem !== undefined) throw permanent(this.invalid(problem));
      return { payload, args: args as Args };
    });
  }
}

export function andThen<T, U>(value: Eventually<T>, next: (value: T) => U): Eventually<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}
