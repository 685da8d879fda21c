// Writes a job's arguments as JSON, and finds those that it would change.

import { isDeepStrictEqual, types } from "node:util";
import { messageOf } from "../core/errors.js";
import { type Path, pathText, valueAt } from "./path.js";

interface Converted {
  path: Path;
  value: unknown;
}

/** Arguments as JSON, with the values that only a schema can restore. */
export class Encoding {
  /** Why a handler would get other arguments, whatever the schema. */
  readonly problem: string | undefined;
  readonly payload: string = "";

  readonly #converted: Converted[] = [];
  /** After a problem, it leads to the value. */
  readonly #path: Path = [];
  readonly #ancestors: object[] = [];
  #needsReplacer = false;

  constructor(args: unknown) {
    let problem: string | undefined;
    try {
      problem = this.#visit(args);
    } catch (error) {
      problem = `cannot be encoded: ${messageOf(error)}`;
    }
    if (problem) this.problem = describe(this.#path, problem);
    else this.payload = JSON.stringify(args, this.#needsReplacer ? replace : undefined) ?? "";
  }

  get needsSchema(): boolean {
    return this.#converted.length > 0;
  }

  /** Returns the problem of a job that has no schema, if it needs one. */
  withoutSchema(): string | undefined {
    return this.#converted[0] && unrestoredText(this.#converted[0]);
  }

  /** Names a value that the schema's `output` still has in its JSON form. */
  unrestored(json: unknown, output: unknown): string | undefined {
    const found = this.#converted.find(({ path, value }) => {
      const received = valueAt(output, path);
      return received !== value && isDeepStrictEqual(received, valueAt(json, path));
    });
    return found && unrestoredText(found);
  }

  /** Follows the steps of `JSON.stringify`. */
  #visit(given: unknown): string | undefined {
    // Most values end here, which avoids the slower checks of `types`.
    if (typeof given === "string" || typeof given === "boolean" || Number.isFinite(given)) {
      return undefined;
    }
    const path = this.#path;
    const value = isPlain(given) ? given : this.#jsonForm(given);
    if (value === INVALID_DATE) return "is an invalid Date; pass a valid one or null";
    if (typeof value !== "object") return primitiveProblem(value, path.at(-1));
    if (value === null) return undefined;
    if (this.#ancestors.includes(value)) return "is a circular reference; pass an ID instead";
    const isArray = Array.isArray(value);
    const problem = isArray ? undefined : objectProblem(value);
    if (problem) return problem;
    const nested = this.#converted.length;
    this.#ancestors.push(value);
    for (const key of isArray ? value.keys() : Object.keys(value)) {
      path.push(key);
      const found = this.#visit(Reflect.get(value, key));
      if (found) return found;
      path.pop();
    }
    this.#ancestors.pop();
    // The schema restores a converted value as a whole.
    if (value !== given) this.#converted.length = nested;
    return undefined;
  }

  #jsonForm(given: unknown): unknown {
    if (given == null) return given;
    if (types.isDate(given) && Number.isNaN(given.getTime())) return INVALID_DATE;
    const { toJSON } = given as { toJSON?: unknown };
    const hasToJson = typeof toJSON === "function";
    const form = hasToJson ? toJSON.call(given, `${this.#path.at(-1) ?? ""}`) : given;
    const value = types.isBoxedPrimitive(form) ? form.valueOf() : form;
    const tag = tagOf(given);
    const isBigInt = typeof value === "bigint";
    this.#needsReplacer ||= isBigInt || tag === ZONED_TIME;
    if (!tag.startsWith("Temporal.") && (hasToJson || isBigInt || hasHiddenData(given))) {
      this.#converted.push({ path: [...this.#path], value: given });
    }
    return value;
  }
}

const INVALID_DATE = Symbol();
const ZONED_TIME = "Temporal.ZonedDateTime";
const hidingPrototypes = new WeakMap<object, boolean>();

function replace(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (typeof value === "bigint" || value instanceof BigInt) return JSON.rawJSON(`${value}`);
  if (typeof value !== "string" || tagOf(this[key]) !== ZONED_TIME) return value;
  const time = this[key] as Temporal.ZonedDateTime;
  // RFC 3339 has neither names of zones nor the seconds of a historical offset.
  const timeZone = time.offsetNanoseconds % 60e9 === 0 ? time.offset : "UTC";
  return time.toInstant().toString({ timeZone });
}

function isPlain(value: unknown): boolean {
  if (typeof value !== "object" || value === null || "toJSON" in value) return false;
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype;
}

/** Whether the value's class has a getter or a private field, which JSON omits. */
function hasHiddenData(value: unknown): boolean {
  if (typeof value !== "object" || Array.isArray(value)) return false;
  const prototype = Object.getPrototypeOf(value);
  // The last prototype belongs to `Object`, of which a test runner may have its own.
  if (!prototype || !Object.getPrototypeOf(prototype)) return false;
  return hidingPrototypes.getOrInsertComputed(
    prototype,
    () =>
      Object.values(Object.getOwnPropertyDescriptors(prototype)).some((it) => it.get) ||
      // Only the source text shows a private field.
      `${prototype.constructor}`.includes("this.#") ||
      hasHiddenData(prototype),
  );
}

function primitiveProblem(value: unknown, key: string | number | undefined): string | undefined {
  switch (typeof value) {
    case "number":
      return Number.isFinite(value) ? undefined : `is ${value}; pass a finite number or null`;
    case "undefined":
      // JSON omits such a property, but changes an item of an array to null.
      return typeof key === "number" ? "is undefined; pass null, or remove the item" : undefined;
    case "function":
    case "symbol":
      return `is a ${typeof value}; pass only data`;
    default:
      return undefined;
  }
}

function objectProblem(value: object): string | undefined {
  if (typeof Reflect.get(value, "then") === "function") return "is a promise; await it";
  if (Object.prototype.toString.call(value) === "[object Object]") return undefined;
  // An application's class may have a tag too, but keeps its data in its properties.
  const hasFields = Object.keys(value).length > 0;
  if (hasFields && !(Symbol.iterator in value) && !types.isNativeError(value)) return undefined;
  return `is ${typeText(value)}, which JSON cannot carry; pass an array, a plain object or text`;
}

function unrestoredText({ path, value }: Converted): string {
  const advice = "add a schema that restores it, or pass plain data";
  return describe(path, `is ${typeText(value)}, which JSON would change; ${advice}`);
}

function describe(path: Path, problem: string): string {
  return `${pathText(path) || "their object"} ${problem}`;
}

function typeText(value: unknown): string {
  const type = typeof value === "object" ? value?.constructor?.name || tagOf(value) : typeof value;
  return `${/^[AEIO]/.test(type) ? "an" : "a"} ${type}`;
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}
