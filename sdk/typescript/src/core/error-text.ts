// Describes any thrown value in one line, for a nack or the log.

import { ConnectionError, messageOf } from "./errors.js";

const DEPTH_MAX = 8;
const VALUES_MAX = 64;
const MEMBERS_MAX = 10;
const LENGTH_MAX = 4096;
const SECRET_NAME = /auth|cookie|credential|header|key|passw|secret|token/i;
const URL_LOGIN = /\/\/[^/\s@]*@/g;

/** The message of `thrown`, followed by its members in brackets and then by its causes. */
export function errorText(thrown: unknown): string {
  return new Description().of(thrown, []).replace(URL_LOGIN, "//(hidden)@").slice(0, LENGTH_MAX);
}

/** The members of an `AggregateError`, also of one from another realm. */
export function membersOf(error: unknown): unknown[] {
  return guarded(() => {
    const { name, errors } = error as AggregateError;
    const isAggregate = error instanceof AggregateError || name === "AggregateError";
    return isAggregate && Array.isArray(errors) ? errors : [];
  }, []);
}

/** One traversal, which visits at most `VALUES_MAX` values. */
class Description {
  #budget = VALUES_MAX;

  /** `path` has the objects that contain `value`. */
  of(value: unknown, path: object[]): string {
    if (this.#budget-- <= 0) return "...";
    if (typeof value !== "object" || value === null) return messageOf(value).slice(0, LENGTH_MAX);
    if (path.length >= DEPTH_MAX || path.includes(value)) return "...";
    const inner = [...path, value];
    const own = guarded(() => this.#own(value, inner), undefined) ?? messageOf(value);
    const members = guarded(() => this.#list(membersOf(value), (it) => this.of(it, inner)), "");
    const cause = causeOf(value);
    const causeText = cause == null ? "" : this.of(cause, inner);
    const details = [members && `[${members}]`, !own.includes(causeText) && causeText];
    const needsName = path.length > 0 || details.some(Boolean);
    const head = own || (needsName ? nameOf(value) : "");
    return [head.slice(0, LENGTH_MAX), ...details].filter(Boolean).join(": ");
  }

  /** The text of an object without its members and cause, unless that is its string form. */
  #own(value: object, path: object[]): string | undefined {
    if (value instanceof Error) return undefined;
    if (Array.isArray(value)) return `[${this.#list(value, (it) => this.of(it, path))}]`;
    if (ArrayBuffer.isView(value)) return `${value.byteLength} bytes`;
    if (guarded(() => !String(value).startsWith("[object "), false)) return undefined;
    const message = property(value, "message");
    if (typeof message === "string" && message) {
      const code = codeOf(value);
      return message.includes(code) ? message : `${code}: ${message}`;
    }
    const names = Object.keys(value).filter((name) => name !== "cause");
    const field = (name: string) =>
      `${name}: ${SECRET_NAME.test(name) ? "(hidden)" : this.of(property(value, name), path)}`;
    return `{${this.#list(names, field)}}`;
  }

  #list<T>(items: T[], describe: (item: T) => string): string {
    const rest = items.length > MEMBERS_MAX ? [`and ${items.length - MEMBERS_MAX} more`] : [];
    return [...items.slice(0, MEMBERS_MAX).map(describe), ...rest].join("; ");
  }
}

/** A `ConnectionError` quotes its cause already, without the tokens that the cause may contain. */
function causeOf(error: object): unknown {
  return guarded(
    () => (error instanceof ConnectionError ? undefined : (error as Error).cause),
    undefined,
  );
}

function nameOf(error: object): string {
  return codeOf(error) || messageOf(property(error, "name") ?? "");
}

function codeOf(error: object): string {
  const code = property(error, "code");
  return typeof code === "string" || typeof code === "number" ? `${code}` : "";
}

function property(object: object, name: string): unknown {
  return guarded(() => Reflect.get(object, name), undefined);
}

/** Any access to a thrown value can run a getter or a proxy's trap, which may throw. */
function guarded<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}
