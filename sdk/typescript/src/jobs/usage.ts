import { type Container, isContainer } from "./path.js";
import { keysOf, type Result } from "./schema.js";

/** A field that the schema does not know. Its path has no indexes and no keys of maps. */
export interface UnknownField {
  path: string;
  parent: Container;
  key: string;
}

/** What a validator has done with one object. */
interface Visit {
  /** Whether each key that it has read was asked for by name, or found in the list of keys. */
  readonly keys: Map<string, "named" | "listed">;
  isListed: boolean;
  hasNamedKey: boolean;
}

/**
 * Records which fields a validator reads, because Standard Schema cannot list them. A field that
 * the output lacks may only have been renamed, but one that was never read is unknown.
 */
export class Usage {
  /** Pass this to the validator. */
  readonly input: unknown;

  readonly #json: Container;
  readonly #visits = new Map<object, Visit>();
  readonly #proxies = new Map<object, object>();
  readonly #targets = new Map<unknown, object>();

  constructor(json: Container) {
    this.#json = json;
    this.input = this.#watch(json);
  }

  unknownFields(result: Result<unknown>): UnknownField[] {
    const passedOn = result.issues ? undefined : this.#passedOn(result.value);
    const refused = new Set(result.issues?.map((it) => JSON.stringify(keysOf(it))));
    const found: UnknownField[] = [];
    const names: string[] = [];
    const keys: (string | number)[] = [];
    const search = (parent: unknown) => {
      if (!isContainer(parent) || passedOn?.has(parent)) return;
      const visit = this.#visits.get(parent);
      // After a failure, no output shows whether an unread object would have been passed on.
      if (!passedOn && !visit && !Array.isArray(parent)) return;
      for (const key of Array.isArray(parent) ? parent.keys() : Object.keys(parent)) {
        const read = typeof key === "number" ? "item" : visit?.keys.get(key);
        keys.push(key);
        // A strict schema may read an extra field to report it.
        const isExtra =
          read === "listed" && visit?.hasNamedKey && refused.has(JSON.stringify(keys));
        if (!read || isExtra) {
          found.push({ path: [...names, key].join("."), parent, key: `${key}` });
        } else {
          if (read === "named") names.push(`${key}`);
          search(parent[key]);
          if (read === "named") names.pop();
        }
        keys.pop();
      }
    };
    search(this.#json);
    return found;
  }

  /** Returns the objects of the input that the output contains. */
  #passedOn(output: unknown): Set<object | undefined> {
    // The iteration also visits the values that it adds, each once.
    const reached = new Set([output]);
    for (const value of reached) {
      if (!isContainer(value) || this.#targets.has(value)) continue;
      for (const part of Object.values(value)) reached.add(part);
    }
    return new Set(Array.from(reached, (it) => this.#targets.get(it)));
  }

  #watch(value: unknown): unknown {
    if (!isContainer(value)) return value;
    return this.#proxies.getOrInsertComputed(value, () => {
      const proxy = new Proxy(value, {
        get: (target, key) => {
          this.#record(target, key);
          return Object.hasOwn(target, key) ? this.#watch(target[key]) : target[key];
        },
        ownKeys: (target) => {
          this.#visitOf(target).isListed = true;
          return Reflect.ownKeys(target);
        },
      });
      this.#targets.set(proxy, value);
      return proxy;
    });
  }

  #record(target: object, key: string | symbol): void {
    if (typeof key === "symbol" || Array.isArray(target)) return;
    // A validator reads these of any value, to find its type.
    if (!Object.hasOwn(target, key) && (key === "then" || key in Array.prototype)) return;
    const visit = this.#visitOf(target);
    visit.keys.getOrInsert(key, visit.isListed ? "listed" : "named");
    visit.hasNamedKey ||= !visit.isListed;
  }

  #visitOf(target: object): Visit {
    const create = () => ({ keys: new Map(), isListed: false, hasNamedKey: false });
    return this.#visits.getOrInsertComputed(target, create);
  }
}
