import { TandaError } from "../core/errors.js";
import type { Delivery } from "./delivery.js";

const LEASE_MS_MIN = 30;
const TIMER_MS_MAX = 2 ** 31 - 1;

/** Extends a lease after each third of its duration. Returns a function that stops this. */
export function renewLease(delivery: Delivery, onLost: (error: unknown) => void): () => void {
  // Both times are from the broker's clock, so an offset of the local clock does not matter.
  const grantedMs = delivery.leaseExpiresAt - delivery.leasedAt;
  const leaseMs = Math.min(Math.max(grantedMs, LEASE_MS_MIN), TIMER_MS_MAX);
  let expiresAt = performance.now() + leaseMs;
  let renewing = false;
  let stopped = false;

  const timer = setInterval(() => {
    if (delivery.settled) stop();
    else if (performance.now() >= expiresAt)
      lose(new TandaError("the lease expired before it was renewed"));
    else if (!renewing) void renew();
  }, leaseMs / 3);

  async function renew(): Promise<void> {
    const sentAt = performance.now();
    renewing = true;
    try {
      await delivery.extendLease(leaseMs);
      expiresAt = sentAt + leaseMs;
    } catch (error) {
      if (!(error instanceof TandaError && error.retryable)) lose(error);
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
