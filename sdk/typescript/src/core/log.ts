import { noop } from "./async.js";
import { errorText } from "./error-text.js";
import { messageOf, TandaError } from "./errors.js";

const BURST = 10;
const WINDOW_MS = 60_000;
const LENGTH_MAX = 4096;

/** Reports the failures that no call can throw, each event at most `BURST` times in `WINDOW_MS`. */
export class Log {
  readonly #sink: ((line: string) => void) | false;
  readonly #windows = new Map<string, { endsAt: number; count: number }>();

  constructor(sink: ((line: string) => void) | false = warn) {
    if (sink !== false && typeof sink !== "function") {
      throw new TypeError(`log has the type ${typeof sink}; pass a function or false`);
    }
    this.#sink = sink;
  }

  /** `event` must be a constant, because each one has its own limit. */
  write(event: string, ...details: unknown[]): void {
    const sink = this.#sink;
    if (!sink) return;
    const now = performance.now();
    let window = this.#windows.get(event) ?? { endsAt: 0, count: 0 };
    let note = "";
    if (now >= window.endsAt) {
      if (window.count > BURST) note = ` (${window.count - BURST} similar lines were omitted)`;
      window = { endsAt: now + WINDOW_MS, count: 0 };
      this.#windows.set(event, window);
    }
    if (++window.count > BURST) return;
    if (window.count === BURST) note = " (similar lines are omitted for up to a minute)";
    const line = printable([event, ...details.map(describeSafely)].join(": ")) + note;
    later(() => sink(line))
      .catch((error) => warn(`${line} (the log callback failed: ${printable(errorText(error))})`))
      .catch(noop);
  }

  /** Calls one of the application's callbacks. Its error is logged, and has no other effect. */
  callBack(name: string, callback: () => unknown): void {
    later(callback).catch((error) => this.write("a callback failed", name, error));
  }
}

const warn = (line: string) => console.warn(`tanda: ${line}`);

/** The application's code must not run in the middle of a state change. */
function later(callback: () => unknown): Promise<unknown> {
  return Promise.resolve().then(callback);
}

/** A handler may throw an error whose getters throw. */
function describeSafely(detail: unknown): string {
  try {
    return describe(detail);
  } catch {
    return errorText(detail);
  }
}

/** Omits an error's other properties, which may hold credentials, as those of HTTP clients do. */
function describe(detail: unknown): string {
  if (detail instanceof TandaError) return messageOf(detail);
  if (!(detail instanceof Error)) return errorText(detail);
  const frames = messageOf(detail.stack).match(/(?<=^ {4})at .*/gm) ?? [];
  return [`${messageOf(detail.name)}: ${errorText(detail)}`, ...frames.slice(0, 3)].join(" ");
}

/** An error may quote a payload, which must not control a terminal or forge a line. */
function printable(text: string): string {
  return text
    .slice(0, LENGTH_MAX)
    .replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (it) => `\\u{${it.codePointAt(0)?.toString(16)}}`);
}
