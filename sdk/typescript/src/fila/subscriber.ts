import { abortable, noop, onAbort, sleep } from "../core/async.js";
import { ClosedError } from "../core/errors.js";
import { Inbox } from "../core/subscription.js";
import { type Cluster, isFailover } from "./cluster.js";
import type { FilaConnection, Stream } from "./connection.js";
import { Delivery } from "./delivery.js";
import { hasCode, isInterruption, queueNotFound } from "./errors.js";
import { Holdings } from "./holdings.js";
import type { Leases } from "./leases.js";
import type { Throttle } from "./model.js";
import type { Leased, Owner } from "./protocol.js";

const RESUBSCRIBE_DELAY_MS = 25;

/** Keeps one subscription open on the node that leads its queue. */
export class Subscriber {
  readonly inbox: Inbox<Delivery>;

  readonly #cluster: Cluster;
  readonly #leases: Leases;
  readonly #queue: string;
  readonly #throttles: Throttle[];
  readonly #cancelled = new AbortController();
  readonly #holdings = new Holdings();
  #stream: Stream | undefined;
  /** The connection of the latest stream, or the one to which that stream is moving. */
  #connection: FilaConnection | undefined;
  #interruptedAt = -Infinity;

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
      // While the inbox is open, only a move ends a stream without an error.
      const isInterrupted = error === undefined || isInterruption(error);
      if (!isInterrupted && !isFailover(error) && !hasCode(error, "ChannelFull")) throw error;
      this.#stream = undefined;
      const via = isInterrupted ? this.#connection : undefined;
      await this.#pause(isInterrupted);
      error = await this.#attach(via).then(
        (stream) => stream.ended,
        (failure) => {
          if (isFailover(failure))
            this.#cluster.link.log.write("still resubscribing", this.#queue, failure);
          return failure;
        },
      );
    }
  }

  async #pause(isInterrupted: boolean): Promise<void> {
    const now = performance.now();
    const atOnce = isInterrupted && now - this.#interruptedAt > RESUBSCRIBE_DELAY_MS;
    if (!atOnce) await sleep(RESUBSCRIBE_DELAY_MS, this.#cluster.link.signal);
    if (isInterrupted) this.#interruptedAt = performance.now();
    // A repeated nack that names no delivery would apply to one of the new subscription.
    if (!this.#cluster.link.current?.resumes) await this.#leases.nack.answered();
  }

  #attach(via = this.#cluster.leaderOf(this.#queue)): Promise<Stream> {
    const { inbox } = this;
    const queue = this.#queue;
    return this.#cluster.run(
      async (connection) => {
        const request = { queue, credit: inbox.open(), throttles: this.#throttles };
        let owner: Owner;
        const stream = await connection.consume(
          request,
          {
            deliver: (message) => this.#receive(message, owner, connection),
            revoke: (id) => this.#leases.table.get(id, queue)?.revoke(),
          },
          (room) => {
            const resumption = this.#holdings.resume(room);
            owner = resumption.owner;
            return resumption;
          },
        );
        this.#stream = stream;
        this.#connection = connection;
        this.#cluster.setLeader(queue, connection);
        this.#holdings.repeatProgress();
        inbox.attach(stream.grant);
        if (inbox.ended) await stream.cancel();
        else if (stream.leaderAddr) void this.#move(stream, stream.leaderAddr, connection);
        return stream;
      },
      { via, repeat: () => true, signal: this.#cancelled.signal },
    );
  }

  /** Ends a forwarded stream once the client has reached the leader, so that it resumes there. */
  async #move(stream: Stream, leaderAddr: string, from: FilaConnection): Promise<void> {
    const leader = await this.#cluster.connectToLeader(this.#queue, leaderAddr, from);
    if (!leader || this.#stream !== stream || this.inbox.ended) return;
    this.#connection = leader;
    await stream.cancel();
  }

  #receive(message: Leased, owner: Owner, { resumes }: FilaConnection): void {
    // A later `Consume` has not listed this delivery, so the broker requeues it.
    if (owner !== this.#holdings.owner) return;
    const delivery = new Delivery(message, this.#leases, this.inbox.release);
    this.#holdings.add(delivery, owner);
    this.#leases.table.add(delivery, resumes);
    // Another broker may count a requeue as an attempt.
    this.inbox.push(delivery, resumes);
  }
}
