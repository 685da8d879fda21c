import { TIMER_MS_MAX } from "../core/async.js";
import { TandaError } from "../core/errors.js";
import type { Delivery } from "./delivery.js";
import { leaseLost } from "./errors.js";

const LEASE_MS_MIN = 30;

/**
 * Extends a lease after each `intervalMs`, or each third of its duration if that is shorter.
 * Returns a function that stops this.
 */
export function renewLease(
  delivery: Delivery,
  intervalMs: number,
  onLost: (error: unknown) => void,
): () => void {
  // Both times are from the broker's clock, so an offset of the local clock does not matter.
  const grantedMs = delivery.leaseExpiresAt - delivery.leasedAt;
  const leaseMs = Math.min(Math.max(grantedMs, LEASE_MS_MIN), TIMER_MS_MAX);
  const periodMs = Math.min(intervalMs, leaseMs / 3);
  let renewing = false;
  let stopped = false;

  const timer = setInterval(() => {
    const leftMs = delivery.lease.deadline - performance.now();
    if (delivery.settled && !delivery.lost) stop();
    else if (delivery.lease.ended) lose(leaseLost());
    else if (leftMs <= 0) lose(new TandaError("the lease expired before it was renewed"));
    else if (!renewing) void renew();
  }, periodMs);

  async function renew(): Promise<void> {
    renewing = true;
    try {
      await delivery.renew(leaseMs);
    } catch (error) {
      // The handler's own settlement may have overtaken the renewal.
      if (delivery.settled && !delivery.lost) stop();
      else if (!(error instanceof TandaError && error.retryable)) lose(error);
    }
    renewing = false;
  }

  function lose(error: unknown): void {
    if (!stopped) onLost(error);
    stop();
  }

  function stop(): void {
    stopped = true;
    clearInterval(timer);
  }

  return stop;
}
