import type { Log } from "../core/log.js";
import type { Key } from "../fila/model.js";
import { isPending, type Validation } from "./schema.js";

/**
 * Calls a definition's `unique` with the validated arguments. The callback has the type of the
 * schema's input, so it gets the input wherever the output would not fit that type.
 */
export class UniqueKey {
  readonly #job: string;
  readonly #unique: (args: never) => Key;
  #hasWarned = false;

  constructor(job: string, unique: (args: never) => Key) {
    this.#job = job;
    this.#unique = unique;
  }

  derive(input: object, validation: Validation<unknown> | undefined, log: Log): Key {
    const unique = this.#unique as (args: object) => Key;
    const warn = (problem: string) => this.#warn(problem, log);
    if (!validation) return unique(input);
    if (isPending(validation)) warn("is asynchronous or has thrown");
    else if (validation.issues) return unique(input);
    else if (typeOf(input) !== typeOf(validation.value)) warn("changes the type of the arguments");
    else {
      try {
        return unique(merge(input, validation.value as object, warn));
      } catch {
        // The type of an omitted argument is unknown, so its default may not fit the callback.
        const key = unique(input);
        warn("gives arguments on which unique fails");
        return key;
      }
    }
    return unique(input);
  }

  #warn(problem: string, log: Log): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    log.write(
      "unique gets input that is not validated",
      `the schema of the job "${this.#job}" ${problem}; normalize the key in unique`,
    );
  }
}

/** Warns only if the callback reads a changed argument, because the others do not affect the key. */
function merge(input: object, output: object, warn: (problem: string) => void): object {
  const merged = { ...output };
  for (const [name, given] of Object.entries(input)) {
    if (keepsType(given, Reflect.get(output, name))) continue;
    const get = () => {
      warn(`changes the type of the argument ${name}`);
      return given;
    };
    Object.defineProperty(merged, name, { get, enumerable: true });
  }
  return merged;
}

function keepsType(input: unknown, output: unknown): boolean {
  if (input === undefined) return true;
  const type = typeOf(input);
  if (type !== typeOf(output)) return false;
  if (type !== "Object" && type !== "Array") return true;
  // A schema may remove items, for example duplicates.
  const kept = Array.isArray(input) ? input.slice(0, (output as unknown[]).length) : input;
  return Object.entries(kept as object).every(([key, it]) =>
    keepsType(it, Reflect.get(output as object, key)),
  );
}

/** Compares classes by name, because a test runner may have its own `Object` and `Array`. */
function typeOf(value: unknown): string {
  if (value === null) return "null";
  if (typeof value !== "object") return typeof value;
  return Object.getPrototypeOf(value)?.constructor?.name ?? "Object";
}
