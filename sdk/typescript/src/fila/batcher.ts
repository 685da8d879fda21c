import { abortable, Condition } from "../core/async.js";
import { ClosedError, type TandaError, withUnknownOutcome } from "../core/errors.js";
import type { Cluster } from "./cluster.js";
import type { Encoder } from "./codec.js";
import type { FilaConnection } from "./connection.js";
import { hasCode, invalidFrame, leaseLost, refusedItem } from "./errors.js";
import type { Lease } from "./lease.js";
import { type BatchCall, DELIVERY_NAME_BYTES, deliveryName, encode } from "./protocol.js";

// Within the lowest `limits.max_body` that a broker can have.
const BATCH_BYTES_MAX = 63 * 1024;
const IN_FLIGHT_BYTES_MAX = 32 * 1024 * 1024;

interface Entry<Result> {
  queue: string;
  bytes: Uint8Array;
  repeatable: boolean;
  signal: AbortSignal | undefined;
  /** The item is sent only while this lease may be held. */
  lease: Lease | undefined;
  /** Runs after each write of the item to a connection. */
  onSent: (() => void) | undefined;
  resolve(result: Result): void;
  reject(error: unknown): void;
}

const ITEMS: Encoder<Pick<Entry<unknown>, "bytes" | "lease">[]> = {
  write(output, entries = []) {
    output.uint(4, entries.length);
    for (const { bytes } of entries) output.bytes(bytes);
  },
};

const NAMED_ITEMS: typeof ITEMS = {
  write(output, entries = [], field) {
    ITEMS.write(output, entries, field);
    for (const { lease } of entries) deliveryName.write(output, lease?.name, field);
  },
};

/** Joins the items that the application submits in one turn of the event loop into requests. */
export class Batcher<Item extends { queue: string }, Result> {
  readonly #cluster: Cluster;
  readonly #call: BatchCall<Item, Result>;
  readonly #isRepeatable: (item: Item) => boolean;
  readonly #progress = new Condition();
  readonly #waiting: Entry<Result>[] = [];
  readonly #requests = new Set<Promise<unknown>>();
  #pumping = false;
  #closing = false;
  #itemsInFlight = 0;
  #bytesInFlight = 0;
  #routeVersion = 0;

  constructor(
    cluster: Cluster,
    call: BatchCall<Item, Result>,
    isRepeatable: (item: Item) => boolean,
  ) {
    this.#cluster = cluster;
    this.#call = call;
    this.#isRepeatable = isRepeatable;
  }

  add(item: Item, signal?: AbortSignal, lease?: Lease, onSent?: () => void): Promise<Result> {
    const result = new Promise<Result>((resolve, reject) => {
      if (this.#closing) throw new ClosedError();
      // Encoding now confines an invalid value to its own item, and copies the payload.
      const bytes = encode(this.#call.item, item);
      const repeatable = this.#isRepeatable(item);
      const { queue } = item;
      this.#waiting.push({ queue, bytes, repeatable, signal, lease, onSent, resolve, reject });
      if (!this.#pumping) void this.#pump();
    });
    return abortable(result, signal);
  }

  /** Waits for the requests that are in flight now, with their repetitions. */
  async answered(): Promise<void> {
    await Promise.allSettled(this.#requests);
  }

  /** Refuses new items, and waits for the results of the others. */
  async drain(): Promise<void> {
    this.#closing = true;
    while (this.#pumping || this.#itemsInFlight > 0) await this.#progress.wait();
  }

  async #pump(): Promise<void> {
    this.#pumping = true;
    while (this.#waiting.length > 0) {
      try {
        // This also yields, so that concurrent calls can join the batch.
        await this.#cluster.link.ready();
      } catch (error) {
        for (const entry of this.#waiting.splice(0)) entry.reject(error);
        break;
      }
      if (this.#mustWait()) await this.#progress.wait();
      else for (const [via, entries] of this.#takeBatches()) void this.#send(via, entries);
    }
    this.#pumping = false;
    this.#progress.notify();
  }

  #mustWait(): boolean {
    if (this.#itemsInFlight === 0) this.#routeVersion = this.#cluster.routeVersion;
    return (
      // A message on a new route could overtake those on the old one.
      this.#routeVersion !== this.#cluster.routeVersion ||
      this.#itemsInFlight >= this.#cluster.link.maxInFlight ||
      this.#bytesInFlight >= IN_FLIGHT_BYTES_MAX
    );
  }

  #takeBatches(): Map<FilaConnection | undefined, Entry<Result>[]> {
    const { link } = this.#cluster;
    const batches = new Map<FilaConnection | undefined, Entry<Result>[]>();
    const room = link.maxInFlight - this.#itemsInFlight;
    let taken = 0;
    let bytes = 0;
    for (const entry of this.#waiting) {
      bytes += entry.bytes.length + (entry.lease ? DELIVERY_NAME_BYTES : 0);
      if (taken === room || (taken > 0 && bytes > BATCH_BYTES_MAX)) break;
      taken++;
      if (entry.signal?.aborted) continue;
      const via = this.#cluster.leaderOf(entry.queue) ?? link.current;
      const batch = batches.get(via);
      if (batch) batch.push(entry);
      else batches.set(via, [entry]);
    }
    this.#waiting.splice(0, taken);
    return batches;
  }

  async #send(via: FilaConnection | undefined, batch: Entry<Result>[]): Promise<void> {
    const bytes = batch.reduce((sum, entry) => sum + entry.bytes.length, 0);
    this.#itemsInFlight += batch.length;
    this.#bytesInFlight += bytes;
    let entries = batch;
    let repeated = false;
    const fail = (entry: Entry<Result>, error: unknown) =>
      entry.reject(repeated ? withUnknownOutcome(error) : error);
    const repeat = (error: TandaError) => {
      for (const entry of entries) if (!entry.repeatable) entry.reject(error);
      entries = entries.filter((entry) => entry.repeatable);
      repeated = true;
      return entries.length > 0;
    };
    const attempt = (node: FilaConnection) => {
      entries = entries.filter((entry) => {
        const isStale = entry.lease?.mayBeHeld(node.resumes) === false;
        if (isStale) fail(entry, leaseLost());
        return !isStale;
      });
      return entries.length > 0 ? this.#request(node, entries) : Promise.resolve([]);
    };
    const request = this.#cluster.run(attempt, { via, repeat });
    this.#requests.add(request);
    try {
      const results = await request;
      results.forEach((result, index) => {
        const entry = entries[index] as Entry<Result>;
        const error = result.errno === 0 ? undefined : refusedItem(result.errno, entry.queue);
        if (hasCode(error, "MessageNotFound")) entry.lease?.onGone();
        if (error) fail(entry, error);
        else entry.resolve(result);
      });
    } catch (error) {
      for (const entry of entries) fail(entry, error);
    }
    this.#requests.delete(request);
    this.#itemsInFlight -= batch.length;
    this.#bytesInFlight -= bytes;
    this.#progress.notify();
  }

  async #request(connection: FilaConnection, entries: Entry<Result>[]) {
    const areNamed = connection.resumes && entries[0]?.lease !== undefined;
    const reply = connection.request(this.#call, encode(areNamed ? NAMED_ITEMS : ITEMS, entries));
    for (const entry of entries) entry.onSent?.();
    const { results, hints = [] } = await reply;
    if (results.length !== entries.length) {
      const problem = `the broker sent ${results.length} results for ${entries.length} items`;
      throw withUnknownOutcome(invalidFrame(problem));
    }
    for (const hint of hints) this.#cluster.followHint(hint.queue, hint.leaderAddr);
    return results;
  }
}
