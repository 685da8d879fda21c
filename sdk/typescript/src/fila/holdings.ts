import { randomBytes } from "node:crypto";
import type { Lease } from "./lease.js";
import type { Held, Owner } from "./protocol.js";

const LISTED_MAX = 65_536;
const GIVEN_UP_MAX = 1024;
const EPOCH_MAX = 0xffff_ffff;

interface Entry extends Held, Owner {
  lease: Lease;
}

/**
 * The deliveries of one subscription whose settlement the broker has not answered. The broker takes
 * every other lease of the subscription for unsent, and requeues it without using an attempt.
 */
export class Holdings {
  /** The owner in the latest `Consume`. */
  owner: Owner = { worker: newWorker(), epoch: 0 };

  readonly #entries = new Map<string, Entry>();
  #sweepSize = 2 * GIVEN_UP_MAX;

  /** Starts the next epoch, for a `Consume` that has room for `room` deliveries. */
  resume(room: number): { owner: Owner; deliveries: Held[] } {
    let { worker, epoch } = this.owner;
    if (this.#entries.size > Math.min(room, LISTED_MAX) || epoch === EPOCH_MAX) {
      // An incomplete list would requeue running jobs. The former worker keeps its leases.
      worker = newWorker();
      epoch = 0;
      this.#entries.clear();
    }
    this.owner = { worker, epoch: epoch + 1 };
    return { owner: this.owner, deliveries: [...this.#entries.values()] };
  }

  add(delivery: Omit<Entry, keyof Owner>, { worker, epoch }: Owner): void {
    const { id, attempt, redrives, lease } = delivery;
    const entry = { id, worker, epoch, attempt, redrives, lease };
    lease.onListed(entry, () => {
      if (this.#entries.get(id) === entry) this.#entries.delete(id);
    });
    // The sweep needs the newest entry last.
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    if (this.#entries.size >= this.#sweepSize) this.#sweep();
  }

  /** Only the leader's memory has the progress, so a new leader needs it again. */
  repeatProgress(): void {
    for (const { lease } of this.#entries.values()) lease.sendProgress();
  }

  #sweep(): void {
    const entries = [...this.#entries.values()];
    const givenUp = entries.filter(({ lease }) => !lease.held && !lease.settling);
    for (const { id } of givenUp.slice(0, -GIVEN_UP_MAX)) this.#entries.delete(id);
    this.#sweepSize = 2 * Math.max(this.#entries.size, GIVEN_UP_MAX);
  }
}

function newWorker(): Uint8Array {
  const worker = randomBytes(8);
  // Zero names no worker.
  return worker.some((byte) => byte > 0) ? worker : newWorker();
}
