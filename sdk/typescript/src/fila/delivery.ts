import { toText } from "../core/bytes.js";
import { errorText } from "../core/error-text.js";
import { TandaError } from "../core/errors.js";
import { checkOptions } from "../core/unknown-options.js";
import { hasCode, isTransient, leaseLost } from "./errors.js";
import { type CancelCause, permanent } from "./failure.js";
import { Lease } from "./lease.js";
import type { Leases } from "./leases.js";
import { toDelayMs } from "./message.js";
import type { Leased } from "./protocol.js";

const REASON_LENGTH_MAX = 4096;
// Tanda gives these reasons a meaning if the retry delay is 0.
export const REQUEUE = "tanda:requeue";
export const REJECT_PREFIX = "tanda:reject:";
// It gives these a meaning if the delay is above 0.
export const POSTPONE_PREFIX = "tanda:postpone:";
export const COOLDOWN_PREFIX = "tanda:cooldown:";

const strictDecoder = new TextDecoder("utf-8", { fatal: true });

/** @internal The requests that a delivery sends. */
export type LeaseRequests = { [Name in "ack" | "nack" | "extend"]: Pick<Leases[Name], "add"> } & {
  readonly areNamed?: boolean;
};

/**
 * A leased message. It counts against the subscription's prefetch until a method such as `ack` or
 * `nack` settles it. All methods also work after a reconnect, and reject with the code
 * `MessageNotFound` once the lease has ended.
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
  /** Set when a worker aborts the handler's signal. */
  cancelCause?: CancelCause;
  /** @internal */
  readonly lease: Lease;
  /** @internal Whether the lease ended before the application settled the delivery. */
  lost = false;

  readonly #leases: LeaseRequests;
  #returnCredit: (() => void) | undefined;
  #settled = false;
  #released = false;
  #handling = false;
  #settleAgain: (() => Promise<void>) | undefined;

  /** @internal */
  constructor(message: Leased, leases: LeaseRequests, returnCredit: () => void) {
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
    this.#returnCredit = returnCredit;
  }

  /** Whether the application has settled the delivery, or has learned that its lease ended. */
  get settled(): boolean {
    return this.#settled;
  }

  /** @internal Whether a settlement or a renewal may be sent. */
  get mayBeHeld(): boolean {
    return !this.lease.nacked && this.lease.mayBeHeld(this.#leases.areNamed ?? false);
  }

  /** @internal Only the wall clock shows the time that the delivery has spent in the socket. */
  get mayHaveExpired(): boolean {
    return !this.lease.held || Date.now() >= this.leaseExpiresAt;
  }

  /** @internal Repeats the latest settlement, if it has failed with a transient error. */
  get settleAgain(): (() => Promise<void>) | undefined {
    return this.#settleAgain;
  }

  /** @internal */
  get handling(): boolean {
    return this.#handling;
  }

  /** The payload, decoded as UTF-8. */
  text(): string {
    return toText(this.payload);
  }

  /**
   * The payload, parsed as JSON. The type is not checked. With `permanent`, a worker treats the
   * `SyntaxError` of an invalid payload like a `PermanentError`.
   */
  json<T = unknown>(options: { permanent?: boolean } = {}): T {
    checkOptions("json", options, { permanent: true });
    if (!options.permanent) return JSON.parse(this.text());
    try {
      return JSON.parse(strictDecoder.decode(this.payload));
    } catch {
      // The parser's error quotes the payload, which must not reach a log.
      throw permanent(new SyntaxError("the payload is not valid JSON"));
    }
  }

  /** Removes the message from its queue. */
  ack(): Promise<void> {
    const { lease } = this;
    return this.#settle((onSent) =>
      this.#leases.ack.add(this, undefined, lease, onSent, lease.result),
    );
  }

  /**
   * Reports a failed attempt, so that the queue retries or dead-letters the message. The queue's
   * `on_failure` script receives `reason`, which for an error includes its causes. `retryAfterMs`
   * replaces the queue's backoff.
   */
  async nack(reason: unknown = "", options: { retryAfterMs?: number } = {}): Promise<void> {
    checkOptions("nack", options, { retryAfterMs: true });
    const { retryAfterMs } = options;
    const delayMs = toDelayMs("retryAfterMs", retryAfterMs);
    const text = errorText(reason);
    const prefixes = delayMs === 0 ? [REJECT_PREFIX] : [POSTPONE_PREFIX, COOLDOWN_PREFIX];
    const isReserved = delayMs !== undefined && prefixes.some((it) => text.startsWith(it));
    await this.#nack(isReserved ? ` ${text}` : text, delayMs);
  }

  /** Dead-letters the message without a retry. Other Fila brokers treat this as a nack. */
  reject(reason: unknown = ""): Promise<void> {
    return this.#nack(REJECT_PREFIX + errorText(reason), 0);
  }

  /**
   * Returns the message to its queue, where it waits for `delayMs`, without using an attempt. The
   * delay is at least 1 ms. The message's history shows `reason`. A broker without this extension
   * treats the call as a nack with that delay.
   */
  postpone(delayMs: number, reason: unknown = ""): Promise<void> {
    return this.#postpone(POSTPONE_PREFIX, delayMs, reason);
  }

  /** Postpones the message, and starts no other delivery of its fairness key meanwhile. */
  coolDown(delayMs: number, reason: unknown = ""): Promise<void> {
    return this.#postpone(COOLDOWN_PREFIX, delayMs, reason);
  }

  /** Returns the message to its queue at once, without using an attempt. */
  requeue(): Promise<void> {
    return this.#nack(REQUEUE, 0);
  }

  /** Lets the lease end `byMs` from now, and returns that time. */
  async extendLease(byMs: number): Promise<number> {
    const previous = this.lease.requested;
    this.lease.requested = performance.now() + byMs;
    try {
      return await this.#extend(byMs);
    } catch (error) {
      this.lease.requested = previous;
      throw error;
    }
  }

  /** @internal Like `extendLease`, but keeps a later end that the application has asked for. */
  renew(byMs: number): Promise<number> {
    const now = performance.now();
    const lengthMs = Math.max(byMs, Math.ceil(this.lease.requested - now));
    return this.#extend(lengthMs, () => this.lease.onRenewalSent(now + lengthMs));
  }

  /** @internal Frees the delivery's share of the prefetch, once no handler runs for it. */
  release(): void {
    this.#settled = true;
    this.#released = true;
    if (this.#handling) return;
    this.#returnCredit?.();
    this.#returnCredit = undefined;
  }

  /** @internal */
  setHandling(handling: boolean): void {
    this.#handling = handling;
    if (this.#released) this.release();
  }

  async #extend(byMs: number, onSent?: () => void): Promise<number> {
    const sentAt = performance.now();
    try {
      if (!this.mayBeHeld) throw leaseLost();
      const item = { queue: this.queue, id: this.id, byMs };
      const { lease } = this;
      const result = await this.#leases.extend.add(item, undefined, lease, onSent, lease.progress);
      this.leaseExpiresAt = result.leaseExpiresAt;
      lease.onExtended(sentAt, byMs, result.leaseExpiresAt);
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

  async #postpone(prefix: string, delayMs: number, reason: unknown): Promise<void> {
    const wholeMs = toDelayMs("delayMs", delayMs);
    if (wholeMs === undefined) throw new TypeError(`delayMs is ${delayMs}; pass a number`);
    // The broker takes a postponement without a delay for a failure.
    await this.#nack(prefix + errorText(reason), Math.max(wholeMs, 1));
  }

  #nack(reason: string, retryAfterMs: number | undefined): Promise<void> {
    const error = reason.slice(0, REASON_LENGTH_MAX);
    const item = { queue: this.queue, id: this.id, error, retryAfterMs };
    return this.#settle(async (onSent) => {
      this.lease.nacked = true;
      try {
        await this.#leases.nack.add(item, undefined, this.lease, onSent);
      } catch (failure) {
        const inDoubt = failure instanceof TandaError && failure.outcomeUnknown;
        this.lease.nacked = inDoubt && !this.#leases.areNamed;
        throw failure;
      }
    });
  }

  #settle(send: (onSent: () => void) => Promise<unknown>): Promise<void> {
    const { lease } = this;
    this.#settled = true;
    this.#settleAgain = undefined;
    if (!this.mayBeHeld) {
      this.release();
      return Promise.reject(leaseLost());
    }
    lease.settling = true;
    const end = () => {
      lease.settling = false;
      this.release();
    };
    // Credit follows the settlement, so that the next pick knows this job's time.
    return send(() => this.release()).then(
      () => {
        lease.ended = true;
        lease.onGone();
        end();
      },
      (error) => {
        lease.ended ||= hasCode(error, "MessageNotFound");
        if (isTransient(error) && this.mayBeHeld) this.#settleAgain = () => this.#settle(send);
        end();
        throw error;
      },
    );
  }
}
