import { Batcher } from "./batcher.js";
import type { Cluster } from "./cluster.js";
import { LeaseTable } from "./lease.js";
import * as wire from "./protocol.js";

// Leases outlive connections, so these requests are sent again after a reconnect.
const always = () => true;

/** A client's leases, and the batched requests that act on them. */
export class Leases {
  readonly table = new LeaseTable();
  readonly ack;
  readonly nack;
  readonly extend;

  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.ack = new Batcher(cluster, wire.ack, always);
    this.nack = new Batcher(cluster, wire.nack, always);
    this.extend = new Batcher(cluster, wire.extendLease, always);
  }

  /** Whether requests name their deliveries, as far as the latest connection shows. */
  get areNamed(): boolean {
    return this.#cluster.link.latest?.resumes ?? false;
  }

  async drain(): Promise<void> {
    await Promise.all([this.ack.drain(), this.nack.drain(), this.extend.drain()]);
  }
}
