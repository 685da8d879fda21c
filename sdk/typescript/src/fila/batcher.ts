import { abortable, Condition, soon } from "../core/async.js";
import { ClosedError } from "../core/errors.js";
import { Batch, type Entry } from "./batch.js";
import type { Cluster } from "./cluster.js";
import type { FilaConnection } from "./connection.js";
import { hasCode } from "./errors.js";
import type { Lease } from "./lease.js";
import {
  type Attachment,
  attachment,
  type BatchCall,
  DELIVERY_NAME_BYTES,
  encode,
  NO_ATTACHMENT,
} from "./protocol.js";
import { SendOrder } from "./send-order.js";

// Within the lowest `limits.max_body` that a broker can have.
const BATCH_BYTES_MAX = 63 * 1024;
const IN_FLIGHT_BYTES_MAX = 32 * 1024 * 1024;

/** Joins the items that the application submits in one turn of the event loop into requests. */
export class Batcher<Item extends { queue: string }, Result> {
  readonly #cluster: Cluster;
  readonly #call: BatchCall<Item, Result>;
  readonly #isRepeatable: (item: Item) => boolean;
  readonly #progress = new Condition();
  #waiting: Entry<Result>[] = [];
  /** The entries whose queues the order holds back. */
  #held: Entry<Result>[] = [];
  readonly #order: SendOrder | undefined;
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
    { keepsOrder = false } = {},
  ) {
    this.#cluster = cluster;
    this.#call = call;
    this.#isRepeatable = isRepeatable;
    this.#order = keepsOrder ? new SendOrder(() => this.#release()) : undefined;
  }

  add(
    item: Item,
    signal?: AbortSignal,
    lease?: Lease,
    onSent?: () => void,
    attached?: Attachment,
  ): Promise<Result> {
    const result = new Promise<Result>((resolve, reject) => {
      if (this.#closing) throw new ClosedError();
      // Encoding now confines an invalid value to its own item, and copies the payload.
      this.#waiting.push({
        bytes: encode(this.#call.item, item),
        attachment: attached && encode(attachment, attached),
        repeatable: this.#isRepeatable(item),
        queue: item.queue,
        signal,
        lease,
        onSent,
        resolve,
        reject,
      });
      this.#startPumping();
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

  readonly #pump = (): void => {
    const { link } = this.#cluster;
    if (!link.current) {
      link.ready().then(this.#pump, (error) => {
        for (const entry of this.#waiting.splice(0)) entry.reject(error);
        this.#stopPumping();
      });
    } else if (this.#mustWait()) {
      void this.#progress.wait().then(this.#pump);
    } else {
      try {
        for (const [via, entries] of this.#takeBatches()) this.#send(via, entries);
      } catch (error) {
        link.fail(error);
      }
      if (this.#waiting.length > 0) soon(this.#pump);
      else this.#stopPumping();
    }
  };

  #startPumping(): void {
    // The delay lets concurrent calls join the batch.
    if (!this.#pumping) soon(this.#pump);
    this.#pumping = true;
  }

  #release(): void {
    if (this.#held.length === 0) return;
    this.#waiting = this.#held.concat(this.#waiting);
    this.#held = [];
    this.#startPumping();
  }

  #stopPumping(): void {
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
    let held = 0;
    let bytes = 0;
    for (const entry of this.#waiting) {
      if (this.#order?.holds(entry.queue)) {
        this.#held.push(entry);
        held++;
        continue;
      }
      bytes += sizeOf(entry);
      if (taken === room || (taken > 0 && bytes > BATCH_BYTES_MAX)) break;
      taken++;
      if (entry.signal?.aborted) continue;
      const via = this.#cluster.leaderOf(entry.queue) ?? link.current;
      const batch = batches.get(via);
      if (batch) batch.push(entry);
      else batches.set(via, [entry]);
    }
    this.#waiting.splice(0, taken + held);
    return batches;
  }

  #send(via: FilaConnection | undefined, entries: Entry<Result>[]): void {
    const items = entries.length;
    const bytes = entries.reduce((sum, entry) => sum + sizeOf(entry), 0);
    this.#itemsInFlight += items;
    this.#bytesInFlight += bytes;
    const batch = new Batch(this.#call, entries);
    const request = this.#order
      ? this.#runInOrder(this.#order, batch, via)
      : this.#cluster.run((node) => batch.send(node), {
          via,
          repeat: (error) => batch.keepRepeatable(error),
        });
    const end = () => {
      this.#requests.delete(request);
      this.#itemsInFlight -= items;
      this.#bytesInFlight -= bytes;
      this.#progress.notify();
    };
    this.#requests.add(request);
    request.then(
      ({ results, hints = [] }) => {
        const from = batch.connection as FilaConnection;
        try {
          for (const hint of hints) this.#cluster.followHint(hint.queue, hint.leaderAddr, from);
          batch.answer(results);
        } catch (cause) {
          this.#cluster.link.fail(cause);
          batch.fail(new ClosedError({ cause, outcomeUnknown: true }));
        }
        end();
      },
      (error) => {
        batch.fail(error);
        end();
      },
    );
  }

  async #runInOrder(order: SendOrder, batch: Batch<Item, Result>, via: FilaConnection | undefined) {
    const position = order.begin(batch.queues());
    let failures = 0;
    let cause: unknown;
    const attempt = async (node: FilaConnection) => {
      try {
        if (failures > 0) batch.failRefused(position.overtaken, cause);
        const reply = batch.send(node);
        order.onRepeated(position);
        return await reply;
      } catch (error) {
        failures++;
        cause = error;
        order.onFailed(position);
        throw error;
      }
    };
    try {
      const reply = await this.#cluster.run(attempt, {
        via,
        repeat: (error) => batch.keepRepeatable(error),
        turn: () => order.turn(position),
      });
      order.onAnswered(position, (queue) => batch.hasStored(queue, reply.results));
      return reply;
    } catch (error) {
      if (failures > 1 && hasCode(error, "ChannelFull")) order.onExhausted(position);
      order.end(position);
      throw error;
    }
  }
}

function sizeOf({ bytes, lease, attachment = NO_ATTACHMENT }: Entry<never>): number {
  return bytes.length + (lease ? DELIVERY_NAME_BYTES + attachment.length : 0);
}
