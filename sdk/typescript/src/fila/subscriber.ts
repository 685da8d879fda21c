import { abortable, noop, onAbort, sleep } from "../core/async.js";
import { ClosedError } from "../core/errors.js";
import { Inbox } from "../core/subscription.js";
import { type Cluster, isFailover } from "./cluster.js";
import type { Stream } from "./connection.js";
import { Delivery } from "./delivery.js";
import { hasCode, queueNotFound } from "./errors.js";
import type { Leases } from "./leases.js";
import type { Throttle } from "./model.js";

const RESUBSCRIBE_DELAY_MS = 25;

/** Keeps one subscription open on the node that leads its queue. */
export class Subscriber {
  readonly inbox: Inbox<Delivery>;

  readonly #cluster: Cluster;
  readonly #leases: Leases;
  readonly #queue: string;
  readonly #throttles: Throttle[];
  readonly #cancelled = new AbortController();
  #stream: Stream | undefined;

  constructor(
    cluster: Cluster,
    leases: Leases,
    queue: string,
    options: { prefetch?: number; throttles?: Throttle[] },
  ) {
    this.#cluster = cluster;
    this.#leases = leases;
    this.#queue = queue;
    this.#throttles = options.throttles ?? [];
    this.inbox = new Inbox(options.prefetch, {
      // If this fails, the lease expires instead.
      requeue: (delivery) => void delivery.requeue().catch(noop),
      cancel: async () => {
        this.#cancelled.abort(new ClosedError());
        await this.#stream?.cancel();
      },
    });
  }

  /** Subscribes. `onEnd` is called once the subscription has failed or ended. */
  async start(signal: AbortSignal | undefined, onEnd: () => void): Promise<void> {
    const unregister = onAbort(signal, () => void this.inbox.cancel());
    const first = this.#attach();
    void first
      .then((stream) => this.#follow(stream))
      .catch((error) => this.inbox.end(this.#cluster.link.failure ?? error))
      .then(unregister)
      .then(onEnd);
    await abortable(first, signal).catch((error) => {
      throw hasCode(error, "QueueNotFound") ? queueNotFound(this.#queue) : error;
    });
  }

  async #follow(first: Stream): Promise<void> {
    let error: unknown = await first.ended;
    while (!this.inbox.ended) {
      if (!isFailover(error) && !hasCode(error, "ChannelFull")) throw error;
      this.#stream = undefined;
      await sleep(RESUBSCRIBE_DELAY_MS, this.#cluster.link.signal);
      // A nack that is being repeated would apply to a delivery of the new subscription.
      await this.#leases.nack.answered();
      error = await this.#attach().then(
        (stream) => stream.ended,
        (failure) => {
          if (isFailover(failure))
            this.#cluster.link.log.write("still resubscribing", this.#queue, failure);
          return failure;
        },
      );
    }
  }

  #attach(): Promise<Stream> {
    const { inbox } = this;
    const queue = this.#queue;
    return this.#cluster.run(
      async (connection) => {
        const request = { queue, credit: inbox.open(), throttles: this.#throttles };
        const stream = await connection.consume(request, (message) => {
          const delivery = new Delivery(message, this.#leases, inbox.release);
          this.#leases.table.add(delivery);
          inbox.push(delivery);
        });
        this.#stream = stream;
        this.#cluster.setLeader(queue, connection);
        inbox.attach(stream.grant);
        if (inbox.ended) await stream.cancel();
        return stream;
      },
      { via: this.#cluster.leaderOf(queue), repeat: () => true, signal: this.#cancelled.signal },
    );
  }
}
