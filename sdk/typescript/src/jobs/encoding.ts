// Finds the arguments that JSON would change.

import { types } from "node:util";
import { messageOf } from "../core/errors.js";

export type Path = (string | number)[];

/** Returns why a handler would get other arguments than `args`, or `undefined` if it would not. */
export function encodingProblem(args: unknown): string | undefined {
  const path: Path = [];
  let problem: string | undefined;
  try {
    problem = visit(args, path, []);
  } catch (error) {
    problem = `cannot be encoded: ${messageOf(error)}`;
  }
  return problem && `${pathText(path) || "their object"} ${problem}`;
}

/** Returns a text such as `order.items[2]`. */
export function pathText(path: Path): string {
  const step = (key: string | number) =>
    typeof key === "string" && /^[\p{L}_$][\p{L}\d_$]*$/u.test(key)
      ? `.${key}`
      : `[${JSON.stringify(key)}]`;
  return path.map(step).join("").replace(/^\./, "");
}

/** Follows the steps of `JSON.stringify`. After a problem, `path` leads to its value. */
function visit(given: unknown, path: Path, ancestors: object[]): string | undefined {
  // Most values end here, which avoids the slower checks of `types`.
  if (typeof given === "string" || typeof given === "boolean" || Number.isFinite(given)) {
    return undefined;
  }
  if (types.isDate(given) && Number.isNaN(given.getTime())) {
    return "is an invalid Date; pass a valid one or null";
  }
  const value = jsonForm(given, path.at(-1));
  if (typeof value !== "object") return primitiveProblem(value, path.at(-1));
  if (value === null) return undefined;
  if (ancestors.includes(value)) return "is a circular reference; pass an ID instead";
  const isArray = Array.isArray(value);
  const problem = isArray ? undefined : objectProblem(value);
  if (problem) return problem;
  ancestors.push(value);
  for (const key of isArray ? value.keys() : Object.keys(value)) {
    path.push(key);
    const found = visit(Reflect.get(value, key), path, ancestors);
    if (found) return found;
    path.pop();
  }
  ancestors.pop();
  return undefined;
}

function jsonForm(given: unknown, key: string | number = ""): unknown {
  if (given == null) return given;
  const { toJSON } = given as { toJSON?: unknown };
  const value = typeof toJSON === "function" ? toJSON.call(given, `${key}`) : given;
  return types.isBoxedPrimitive(value) ? value.valueOf() : value;
}

function primitiveProblem(value: unknown, key: string | number | undefined): string | undefined {
  switch (typeof value) {
    case "number":
      return Number.isFinite(value) ? undefined : `is ${value}; pass a finite number or null`;
    case "undefined":
      // JSON omits such a property, but changes an item of an array to null.
      return typeof key === "number" ? "is undefined; pass null, or remove the item" : undefined;
    case "bigint":
      return "is a bigint; pass it as a string";
    case "function":
    case "symbol":
      return `is a ${typeof value}; pass only data`;
    default:
      return undefined;
  }
}

function objectProblem(value: object): string | undefined {
  if (typeof Reflect.get(value, "then") === "function") return "is a promise; await it";
  const tag = Object.prototype.toString.call(value);
  if (tag === "[object Object]") return undefined;
  // An application's class may have a tag too, but keeps its data in its properties.
  const hasFields = Object.keys(value).length > 0;
  if (hasFields && !(Symbol.iterator in value) && !types.isNativeError(value)) return undefined;
  const type = tag.slice("[object ".length, -1);
  const article = /^[AEIO]/.test(type) ? "an" : "a";
  return `is ${article} ${type}, which JSON cannot carry; pass an array, a plain object or text`;
}
