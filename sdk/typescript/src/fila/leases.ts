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

  constructor(cluster: Cluster) {
    this.ack = new Batcher(cluster, wire.ack, always);
    this.nack = new Batcher(cluster, wire.nack, always);
    this.extend = new Batcher(cluster, wire.extendLease, always);
  }

  async drain(): Promise<void> {
    await Promise.all([this.ack.drain(), this.nack.drain(), this.extend.drain()]);
  }
}
