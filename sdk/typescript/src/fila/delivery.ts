import { toText } from "../core/bytes.js";
import { integer, messageOf } from "../core/errors.js";
import { hasCode } from "./errors.js";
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
  /** @internal The end of the lease on the clock of `performance.now()`. */
  heldUntil: number;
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
    this.heldUntil = performance.now() + message.leaseExpiresAt - message.leasedAt;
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
    await this.#leases.ack.add(this);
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
    await this.#leases.nack.add({ queue: this.queue, id: this.id, error, retryAfterMs });
  }

  /** Returns the message to its queue at once, without using an attempt. */
  requeue(): Promise<void> {
    return this.nack("tanda:requeue", { retryAfterMs: 0 });
  }

  /** Lets the lease end `byMs` from now, and returns that time. */
  async extendLease(byMs: number): Promise<number> {
    const sentAt = performance.now();
    try {
      const result = await this.#leases.extend.add({ queue: this.queue, id: this.id, byMs });
      this.leaseExpiresAt = result.leaseExpiresAt;
      this.heldUntil = sentAt + byMs;
      return result.leaseExpiresAt;
    } catch (error) {
      if (hasCode(error, "MessageNotFound") && !this.settled) {
        this.lost = true;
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
}
