// Passes a job's JSON through its schema, and finds what the schema would lose.

import { toBigInt } from "./integers.js";
import { type Container, isContainer, valueAt } from "./path.js";
import {
  describeIssues,
  type Issue,
  isPending,
  keysOf,
  type Result,
  type StandardSchema,
  type Validation,
} from "./schema.js";
import { Usage } from "./usage.js";

/** A job runs only if its decoding has neither `problem` nor `unknown`. */
export interface Decoded<Args> {
  args?: Args;
  /** Why the arguments are invalid. */
  problem?: string;
  /** The path of the first field that the schema does not know. */
  unknown?: string;
}

/** Yields each validation, so that the same code serves synchronous and asynchronous schemas. */
type Steps<Args, T> = Generator<Validation<Args>, T, Result<Args>>;

/** Decodes the arguments of one definition. */
export class Decoder<Args> {
  readonly #schema: StandardSchema<unknown, Args>["~standard"];
  readonly #formerArguments: ReadonlySet<string>;

  constructor(schema: StandardSchema<unknown, Args>, formerArguments: readonly string[] = []) {
    this.#schema = schema["~standard"];
    this.#formerArguments = new Set(formerArguments);
  }

  /** `parse` returns a new copy for each validation, because a validator may change its input. */
  decode(parse: () => Container): Decoded<Args> | Promise<Decoded<Args>> {
    const steps = this.#steps(parse);
    const resume = (result?: Result<Args>): Decoded<Args> | Promise<Decoded<Args>> => {
      const { done, value } = steps.next(result as Result<Args>);
      if (done) return value;
      return isPending(value) ? Promise.resolve(value).then(resume) : resume(value);
    };
    return resume();
  }

  *#steps(parse: () => Container): Steps<Args, Decoded<Args>> {
    let json = parse();
    let result = yield this.#schema.validate(json);
    let changes = new Changes(json, result);
    // JSON has one type of number, so only the schema's answer shows where it takes a bigint.
    const { bigInts } = changes;
    const input = () => withBigInts(parse(), bigInts);
    if (bigInts.length > 0) {
      json = input();
      result = clearer(result, yield this.#schema.validate(json));
      changes = new Changes(json, result);
    }
    if (result.issues || changes.lacksField) {
      json = input();
      const usage = new Usage(json);
      const fields = usage.unknownFields(yield* this.#observe(usage, result));
      const unknown = fields.find((it) => !this.#formerArguments.has(it.path))?.path;
      if (unknown !== undefined) return { ...outcomeOf(result, changes), unknown };
      if (result.issues && fields.length > 0) {
        for (const { parent, key } of fields) delete parent[key];
        result = yield this.#schema.validate(json);
        changes = new Changes(json, result);
      }
    }
    return outcomeOf(result, changes);
  }

  *#observe(usage: Usage, first: Result<Args>): Steps<Args, Result<unknown>> {
    const result = yield this.#schema.validate(usage.input);
    // A validator that refuses a proxy may not have read all that it knows.
    return result.issues && !first.issues ? { value: usage.input } : result;
  }
}

/** The differences between a schema's input and its output. */
class Changes {
  /** The paths of the integers that the schema may take as a `bigint`. */
  readonly bigInts: PropertyKey[][] = [];
  /** An argument with a `bigint` that the schema has made a number. */
  rounded: PropertyKey | undefined;
  lacksField = false;

  constructor(json: Container, result: Result<unknown>) {
    if (!result.issues) this.#compare(json, result.value, []);
    for (const path of result.issues?.map(keysOf) ?? []) {
      if (toBigInt(valueAt(json, path)) !== undefined) this.bigInts.push(path);
    }
  }

  #compare(input: unknown, output: unknown, path: PropertyKey[]): void {
    if (input === output) return;
    if (typeof input === "bigint" && typeof output === "number") this.rounded ??= path[0];
    if (typeof output === "bigint" && !Number.isSafeInteger(input) && toBigInt(input)) {
      this.bigInts.push([...path]);
    }
    if (!isContainer(input)) return;
    for (const key of Array.isArray(input) ? input.keys() : Object.keys(input)) {
      if (!isContainer(output) || !Object.hasOwn(output, key)) {
        this.lacksField = true;
        continue;
      }
      path.push(key);
      this.#compare(input[key], output[key], path);
      path.pop();
    }
  }
}

export function roundingProblem(argument: PropertyKey): string {
  const advice = "take it as a bigint in a schema, or send it as a string";
  return `${String(argument)} has an integer that a number would round; ${advice}`;
}

function outcomeOf<Args>(result: Result<Args>, { rounded }: Changes): Decoded<Args> {
  if (result.issues) return { problem: describeIssues(result.issues) };
  return rounded === undefined ? { args: result.value } : { problem: roundingProblem(rounded) };
}

function withBigInts(json: Container, paths: PropertyKey[][]): Container {
  for (const path of paths) {
    const parent = valueAt(json, path.slice(0, -1)) as Container;
    const key = path.at(-1) as PropertyKey;
    parent[key] = toBigInt(parent[key]) ?? parent[key];
  }
  return json;
}

/** A number that was refused for its value must not be reported as a wrong `bigint`. */
function clearer<Args>(first: Result<Args>, second: Result<Args>): Result<Args> {
  if (!first.issues || !second.issues) return second;
  const place = (issue: Issue) => keysOf(issue).map(String).join(".");
  const remaining = new Set(second.issues.map(place));
  const issues = first.issues.filter((it) => remaining.has(place(it)));
  return issues.length > 0 ? { issues } : second;
}
