import process from "node:process";
import { abortable, noop } from "../core/async.js";
import { toBytes } from "../core/bytes.js";
import type { Dial, Receiver, Transport } from "../core/connection.js";
import { ClosedError, ConnectionError, ProtocolError, type TandaError } from "../core/errors.js";
import { refusal } from "../management/errors.js";
import { parse } from "../management/http.js";
import { parseExact } from "./integers.js";
import type { JobReport } from "./model.js";
import { isFinal, type ReportResponse, toReport, type Watcher } from "./report.js";

const SILENCE_MS = 15_000;
// Counting ticks instead of time keeps a blocked event loop from ending the connection.
const TICKS_PER_SILENCE = 15;
const LINE_LENGTH_MAX = 1024 * 1024;

interface Event {
  id: number;
  report?: ReportResponse;
  status: number;
  error?: { code: string };
}

interface Watch extends Omit<PromiseWithResolvers<JobReport>, "promise"> {
  watcher: Watcher;
}

/** The protocol `tanda-reports` on one connection. See docs/reference/reports.md. */
export class WatchConnection implements Receiver {
  readonly address: string;
  /** Why the connection has ended. */
  error: TandaError | undefined;
  hasAnswered = false;
  readonly receiveFrame = noop;

  readonly #opened = Promise.withResolvers<void>();
  readonly #watches = new Map<number, Watch>();
  readonly #decoder = new TextDecoder();
  #transport: Transport | undefined;
  /** It keeps the process alive while there are watches. The socket does not. */
  #timer: NodeJS.Timeout | undefined;
  #silentTicks = 0;
  #lastId = 0;
  #input = "";
  #output = "";

  constructor(address: string) {
    this.address = address;
  }

  async open(dial: Dial, signal: AbortSignal): Promise<void> {
    this.#transport = dial(this, this.#opened.resolve);
    try {
      await abortable(this.#opened.promise, signal);
      if (this.error) throw this.error;
    } catch (error) {
      this.destroy();
      throw error;
    }
    this.#transport.unref?.();
    this.#timer = setInterval(() => this.#onTick(), SILENCE_MS / TICKS_PER_SILENCE).unref();
  }

  /** Returns the final report. */
  watch(handle: string, watcher: Watcher): Promise<JobReport> {
    return new Promise((resolve, reject) => {
      if (this.error) throw this.error;
      const id = ++this.#lastId;
      if (this.#watches.size === 0) this.#timer?.ref();
      this.#watches.set(id, { watcher, resolve, reject });
      this.#send({ id, handle });
      watcher.stop.onAbort((reason) => {
        if (this.#remove(id)) this.#send({ id });
        reject(reason);
      });
    });
  }

  receiveBytes(chunk: Uint8Array): void {
    this.#silentTicks = 0;
    const lines = (this.#input + this.#decoder.decode(chunk, { stream: true })).split("\n");
    this.#input = lines.pop() as string;
    this.hasAnswered ||= lines.length > 0;
    for (const line of lines.filter(Boolean)) {
      const event = parse(line, parseExact);
      if (event) this.#onEvent(event);
      else this.#refuseLine();
    }
    if (this.#input.length > LINE_LENGTH_MAX) this.#refuseLine();
  }

  destroy(error: TandaError = new ClosedError()): void {
    if (this.error) return;
    this.error = error;
    this.#opened.resolve();
    clearInterval(this.#timer);
    this.#transport?.close();
    for (const { reject } of this.#watches.values()) reject(error);
    this.#watches.clear();
  }

  #onEvent(event: Event): void {
    const watch = this.#watches.get(event.id);
    if (!watch) return;
    const report = event.report && toReport(event.report);
    if (report && !isFinal(report)) {
      watch.watcher.onReport(report);
      return;
    }
    this.#remove(event.id);
    if (report) watch.resolve(report);
    else watch.reject(refusal(this.address, event.status, event));
  }

  #refuseLine(): void {
    this.destroy(new ProtocolError(`${this.address} sent a line that is no report; check the URL`));
  }

  #onTick(): void {
    if (++this.#silentTicks <= TICKS_PER_SILENCE) return;
    this.destroy(new ConnectionError(`${this.address} was silent for ${SILENCE_MS} ms`));
  }

  #remove(id: number): boolean {
    const wasActive = this.#watches.delete(id);
    if (this.#watches.size === 0) this.#timer?.unref();
    return wasActive;
  }

  /** All lines of one callback share a write. */
  #send(request: { id: number; handle?: string }): void {
    if (!this.#output) process.nextTick(this.#flush);
    this.#output += `${JSON.stringify(request)}\n`;
  }

  readonly #flush = (): void => {
    if (!this.error) this.#transport?.write(toBytes(this.#output));
    this.#output = "";
  };
}
