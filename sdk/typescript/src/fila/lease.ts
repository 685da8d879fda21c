// Tells the deliveries of one message apart. Without `TANDA_RESUME`, a settlement names only the
// message, so the broker could apply a late one to a later delivery.

import { setImmediate } from "node:timers";
import type { Attachment, DeliveryName } from "./protocol.js";

const SWEEP_SIZE_MIN = 1024;

export interface LeaseObserver {
  onRevoked(): void;
  onProgress(): void;
}

/** What the client knows about the lease of one delivery. */
export class Lease {
  /** The length with which the lease began. An offset of the local clock does not affect it. */
  readonly grantedMs: number;
  /** The end of the lease on the clock of `performance.now()`. */
  deadline: number;
  /** The end that the application last asked for, which a renewal must not bring forward. */
  requested = 0;
  ended = false;
  /** A nack may have reached the broker, so no further request may start. */
  nacked = false;
  /** Whether a settlement awaits its answer. */
  settling = false;
  /** What the ack carries. */
  result: Attachment | undefined;
  /** What each renewal carries. */
  progress: Attachment | undefined;

  readonly #offset: number;
  /** The end that the latest renewal asked for, until the client could have read the reply. */
  #assumedDeadline = 0;
  // These are private, so that an application can serialize or clone a delivery.
  #name: DeliveryName | undefined;
  #forget: (() => void) | undefined;
  #observer: LeaseObserver | undefined;

  constructor(leasedAt: number, expiresAt: number) {
    this.grantedMs = expiresAt - leasedAt;
    this.#offset = performance.now() - leasedAt;
    this.deadline = this.#offset + expiresAt;
  }

  get held(): boolean {
    return !this.ended && performance.now() < Math.max(this.deadline, this.#assumedDeadline);
  }

  get name(): DeliveryName | undefined {
    return this.#name;
  }

  /** `forget` removes the lease from its subscription's list. */
  onListed(name: DeliveryName, forget: () => void): void {
    this.#name = name;
    this.#forget = forget;
  }

  observe(observer: LeaseObserver | undefined): void {
    this.#observer = observer;
  }

  /** Has the progress sent. Without an argument, it repeats the latest one, if there is any. */
  sendProgress(progress = this.progress): void {
    this.progress = progress;
    if (progress) this.#observer?.onProgress();
  }

  /** A cancellation has removed the message. */
  revoke(): void {
    this.ended = true;
    this.onGone();
    this.#observer?.onRevoked();
  }

  /** Records the broker's answer that the lease no longer exists. */
  onGone(): void {
    this.#forget?.();
  }

  /**
   * Whether a request for the lease may be sent. If the request names the delivery, the client's
   * clock does not matter: a broker that restarts gives each lease its whole time again.
   */
  mayBeHeld(isNamed: boolean): boolean {
    return isNamed ? !this.ended : this.held;
  }

  /**
   * Assumes that a renewal succeeds, until the event loop has polled its sockets. Handlers that run
   * one after another can delay that poll beyond the lease, although the reply has arrived.
   */
  onRenewalSent(deadline: number): void {
    if (!this.held) return;
    this.#assumedDeadline = deadline;
    // The first callback may run before the next poll, but the second cannot.
    setImmediate(setImmediate, () => {
      if (this.#assumedDeadline === deadline) this.#assumedDeadline = 0;
    });
  }

  onExtended(startedAt: number, byMs: number, expiresAt: number): void {
    // The broker applied the extension between `startedAt` and now, whatever its clock says.
    const reported = Math.min(this.#offset + expiresAt, performance.now() + byMs);
    this.deadline = Math.max(reported, startedAt + byMs);
  }
}

/** The latest lease of each message that a client has received. */
export class LeaseTable {
  readonly #latest = new Map<string, Lease>();
  #sweepSize = SWEEP_SIZE_MIN;

  /** `areNamed` says whether the client's requests name their deliveries. */
  add({ id, queue, lease }: { id: string; queue: string; lease: Lease }, areNamed: boolean): void {
    const key = id + queue;
    const previous = this.#latest.get(key);
    if (previous) previous.ended = true;
    this.#latest.set(key, lease);
    if (this.#latest.size >= this.#sweepSize) this.#sweep(areNamed);
  }

  get(id: string, queue: string): Lease | undefined {
    return this.#latest.get(id + queue);
  }

  #sweep(areNamed: boolean): void {
    for (const [key, lease] of this.#latest) {
      if (lease.held) continue;
      lease.ended ||= !areNamed;
      this.#latest.delete(key);
    }
    this.#sweepSize = Math.max(2 * this.#latest.size, SWEEP_SIZE_MIN);
  }
}
