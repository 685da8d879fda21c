import process from "node:process";
import { setImmediate } from "node:timers";

const SIGNALS = ["SIGTERM", "SIGINT", "SIGHUP"] as const;
/** npm and `timeout` deliver one stop both directly and through the process group. */
const REPEAT_MS = 500;

const ownListeners = new WeakSet<object>();

/** Listens for the signals that stop workers. Repeats within `REPEAT_MS` count once. */
export class StopSignals {
  readonly #onStop: () => void;
  #ignoresRepeats = false;
  #closed = false;

  constructor(onStop: () => void) {
    this.#onStop = onStop;
    ownListeners.add(this.#onSignal);
    // A listener that was added with `once` is gone when the later ones run.
    for (const name of SIGNALS) process.prependListener(name, this.#onSignal);
  }

  /** Stops listening, but only once a repeat can no longer arrive and end the process. */
  close(): void {
    this.#closed = true;
    if (this.#ignoresRepeats) return;
    for (const name of SIGNALS) process.off(name, this.#onSignal);
  }

  readonly #onSignal = (name: string): void => {
    if (this.#ignoresRepeats) return;
    if (name === "SIGHUP" && process.listeners(name).some((it) => !ownListeners.has(it))) return;
    this.#ignoresRepeats = true;
    // The further turn discards a repeat that has arrived while a handler blocked the event loop.
    setTimeout(() => setImmediate(this.#endRepeats), REPEAT_MS).unref();
    this.#onStop();
  };

  readonly #endRepeats = (): void => {
    this.#ignoresRepeats = false;
    if (this.#closed) this.close();
  };
}
