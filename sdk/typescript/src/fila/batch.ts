import { type TandaError, withUnknownOutcome } from "../core/errors.js";
import type { Encoder } from "./codec.js";
import type { FilaConnection } from "./connection.js";
import { hasCode, invalidFrame, leaseLost, refusedItem } from "./errors.js";
import type { Lease } from "./lease.js";
import {
  type BatchCall,
  type BatchReply,
  deliveryName,
  encode,
  NO_ATTACHMENT,
} from "./protocol.js";

/** An encoded item, and the call that awaits its result. */
export interface Entry<Result> {
  queue: string;
  bytes: Uint8Array;
  attachment: Uint8Array | undefined;
  repeatable: boolean;
  signal: AbortSignal | undefined;
  /** The item is sent only while this lease may be held. */
  lease: Lease | undefined;
  /** Runs after each write of the item to a connection. */
  onSent: (() => void) | undefined;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

const ITEMS: Encoder<Pick<Entry<unknown>, "bytes" | "attachment" | "lease">[]> = {
  write(output, entries = []) {
    output.uint(4, entries.length);
    for (const { bytes } of entries) output.bytes(bytes);
  },
};

const NAMED_ITEMS: typeof ITEMS = {
  write(output, entries = [], field) {
    ITEMS.write(output, entries, field);
    for (const { lease } of entries) deliveryName.write(output, lease?.name, field);
    if (!entries.some((it) => it.attachment)) return;
    for (const { attachment = NO_ATTACHMENT } of entries) output.bytes(attachment);
  },
};

/** The items of one request, through its repetitions. */
export class Batch<Item, Result> {
  /** The connection of the latest `send`. */
  connection: FilaConnection | undefined;

  readonly #call: BatchCall<Item, Result>;
  #entries: Entry<Result>[];
  #repeated = false;

  constructor(call: BatchCall<Item, Result>, entries: Entry<Result>[]) {
    this.#call = call;
    this.#entries = entries;
  }

  /** Fails the items whose leases have ended, and sends the others. */
  send(connection: FilaConnection): Promise<BatchReply<Result>> {
    const entries = this.#entries.filter((entry) => {
      const isStale = entry.lease?.mayBeHeld(connection.resumes) === false;
      if (isStale) this.#reject(entry, leaseLost());
      return !isStale;
    });
    this.#entries = entries;
    this.connection = connection;
    if (entries.length === 0) return Promise.resolve({ results: [] });
    const areNamed = connection.resumes && entries[0]?.lease !== undefined;
    const reply = connection.request(this.#call, encode(areNamed ? NAMED_ITEMS : ITEMS, entries));
    for (const entry of entries) entry.onSent?.();
    return reply;
  }

  /** Fails the items that must not be sent twice. Returns whether any are left. */
  keepRepeatable(error: TandaError): boolean {
    for (const entry of this.#entries) if (!entry.repeatable) entry.reject(error);
    this.#entries = this.#entries.filter((entry) => entry.repeatable);
    this.#repeated = true;
    return this.#entries.length > 0;
  }

  queues(): Set<string> {
    return new Set(this.#entries.map((it) => it.queue));
  }

  /** Fails the items for `queues`, unless an attempt may have stored them in order. */
  failRefused(queues: ReadonlySet<string>, error: unknown): void {
    if (this.#repeated) return;
    for (const entry of this.#entries) if (queues.has(entry.queue)) entry.reject(error);
    this.#entries = this.#entries.filter((entry) => !queues.has(entry.queue));
  }

  hasStored(queue: string, results: BatchReply<Result>["results"]): boolean {
    return this.#entries.some((it, index) => it.queue === queue && results[index]?.errno === 0);
  }

  /** Gives each item its result from the latest `send`. */
  answer(results: BatchReply<Result>["results"]): void {
    const entries = this.#entries;
    if (results.length !== entries.length) {
      const problem = `the broker sent ${results.length} results for ${entries.length} items`;
      this.fail(withUnknownOutcome(invalidFrame(problem)));
      return;
    }
    results.forEach((result, index) => {
      const entry = entries[index] as Entry<Result>;
      const error = result.errno === 0 ? undefined : refusedItem(result.errno, entry.queue);
      if (hasCode(error, "MessageNotFound")) entry.lease?.onGone();
      if (error) this.#reject(entry, error);
      else entry.resolve(result);
    });
  }

  fail(error: unknown): void {
    for (const entry of this.#entries) this.#reject(entry, error);
  }

  #reject(entry: Entry<Result>, error: unknown): void {
    entry.reject(this.#repeated ? withUnknownOutcome(error) : error);
  }
}
