import { toText } from "../core/bytes.js";
import { integer, messageOf, TandaError } from "../core/errors.js";
import { hasCode, leaseLost } from "./errors.js";
import { Lease } from "./lease.js";
import type { Leases } from "./leases.js";
import type { Leased } from "./protocol.js";

const REASON_LENGTH_MAX = 4096;

/**
 * A leased message. It counts against the subscription's prefetch until `ack`, `nack` or `requeue`
 * is called. All methods also work after a reconnect, and reject with the code `MessageNotFound`
 * once the lease has ended.
 */
export class Delivery {
  /** The message's UUID. */
  readonly id: string;
  readonly queue: string;
  readonly payload: Uint8Array;
  readonly headers: Record<string, string>;
  /** Empty if the message has none. */
  readonly fairnessKey: string;
  readonly weight: number;
  /** 1 for the first delivery, and again after a redrive. */
  readonly attempt: number;
  /** How often the message was redriven from the dead-letter queue. */
  readonly redrives: number;
  /** Milliseconds since the Unix epoch on the broker's clock, like the other times. */
  readonly enqueuedAt: number;
  readonly leasedAt: number;
  /** `extendLease` updates it. */
  leaseExpiresAt: number;
  /** @internal */
  readonly lease: Lease;
  /** @internal Whether the lease ended before the application settled the delivery. */
  lost = false;

  readonly #leases: Leases;
  #release: (() => void) | undefined;

  /** @internal */
  constructor(message: Leased, leases: Leases, release: () => void) {
    this.id = message.id;
    this.queue = message.queue;
    this.payload = message.payload;
    this.headers = message.headers;
    this.fairnessKey = message.fairnessKey;
    this.weight = message.weight;
    this.attempt = message.attempt;
    this.redrives = message.redrives;
    this.enqueuedAt = message.enqueuedAt;
    this.leasedAt = message.leasedAt;
    this.leaseExpiresAt = message.leaseExpiresAt;
    this.lease = new Lease(message.leasedAt, message.leaseExpiresAt);
    this.#leases = leases;
    this.#release = release;
  }

  /** Whether the application has settled the delivery, or has learned that its lease ended. */
  get settled(): boolean {
    return !this.#release;
  }

  /** The payload, decoded as UTF-8. */
  text(): string {
    return toText(this.payload);
  }

  /** The payload, parsed as JSON. The type is not checked. */
  json<T = unknown>(): T {
    return JSON.parse(this.text());
  }

  /** Removes the message from its queue. */
  async ack(): Promise<void> {
    this.release();
    this.#requireLease();
    try {
      await this.#leases.ack.add(this, undefined, this.lease);
      this.lease.ended = true;
    } catch (error) {
      this.lease.ended ||= hasCode(error, "MessageNotFound");
      throw error;
    }
  }

  /**
   * Reports a failed attempt, so that the queue retries or dead-letters the message. The queue's
   * `on_failure` script receives `reason`. `retryAfterMs` replaces the queue's backoff.
   */
  async nack(
    reason: unknown = "",
    { retryAfterMs }: { retryAfterMs?: number } = {},
  ): Promise<void> {
    integer("retryAfterMs", retryAfterMs ?? 0, 0, Number.MAX_SAFE_INTEGER);
    this.release();
    const error = messageOf(reason).slice(0, REASON_LENGTH_MAX);
    const item = { queue: this.queue, id: this.id, error, retryAfterMs };
    this.#requireLease();
    this.lease.nacked = true;
    try {
      await this.#leases.nack.add(item, undefined, this.lease);
      this.lease.ended = true;
    } catch (failure) {
      this.lease.ended ||= hasCode(failure, "MessageNotFound");
      this.lease.nacked = failure instanceof TandaError && failure.outcomeUnknown;
      throw failure;
    }
  }

  /** Returns the message to its queue at once, without using an attempt. */
  requeue(): Promise<void> {
    return this.nack("tanda:requeue", { retryAfterMs: 0 });
  }

  /** Lets the lease end `byMs` from now, and returns that time. */
  async extendLease(byMs: number): Promise<number> {
    const sentAt = performance.now();
    try {
      this.#requireLease();
      const item = { queue: this.queue, id: this.id, byMs };
      const result = await this.#leases.extend.add(item, undefined, this.lease);
      this.leaseExpiresAt = result.leaseExpiresAt;
      this.lease.onExtended(sentAt, byMs, result.leaseExpiresAt);
      return result.leaseExpiresAt;
    } catch (error) {
      if (hasCode(error, "MessageNotFound") && !this.settled) {
        this.lost = true;
        this.lease.ended = true;
        this.release();
      }
      throw error;
    }
  }

  /** @internal Frees the delivery's share of the prefetch. */
  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  #requireLease(): void {
    if (this.lease.nacked || !this.lease.held) throw leaseLost();
  }
}
