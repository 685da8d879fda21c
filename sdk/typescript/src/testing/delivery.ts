import { randomUUID } from "node:crypto";
import { onAbort } from "../core/async.js";
import { toBytes } from "../core/bytes.js";
import {
  COOLDOWN_PREFIX,
  Delivery,
  type LeaseRequests,
  POSTPONE_PREFIX,
  REJECT_PREFIX,
  REQUEUE,
} from "../fila/delivery.js";
import { checkHandler, checkResult, type Handler, settleFailure } from "../fila/handler.js";
import { prepare } from "../fila/message.js";
import type { MessageInput } from "../fila/model.js";

// A test may pause in a debugger, or advance a fake clock.
const LEASE_MS = 365 * 24 * 3600 * 1000;
const POSTPONEMENTS = [
  ["postpone", POSTPONE_PREFIX],
  ["coolDown", COOLDOWN_PREFIX],
] as const;

type OptionalQueue<M> = M extends unknown ? Omit<M, "queue"> & { queue?: string } : never;

/** A message as `send` takes it, with the fields that the broker would add. */
export type TestMessage = OptionalQueue<MessageInput> &
  Partial<Pick<Delivery, "id" | "attempt" | "redrives" | "enqueuedAt">>;

/** How a delivery was settled. `reason` is the text that the broker would store. */
export type Settlement =
  | { kind: "ack" | "requeue" }
  | { kind: "nack"; reason: string; retryAfterMs?: number }
  | { kind: "reject"; reason: string }
  | { kind: "postpone" | "coolDown"; reason: string; delayMs: number };

/** A delivery that records its settlement instead of sending it. */
export class TestDelivery extends Delivery {
  readonly #recorder: Recorder;

  constructor(message: TestMessage) {
    const now = Date.now();
    const { id = randomUUID(), attempt = 1, redrives = 0, enqueuedAt = now } = message;
    const sent = prepare({ ...message, queue: message.queue ?? "test" }, {});
    const { queue, payload = "", headers = {}, fairnessKey = "", weight = 1 } = sent;
    const content = { queue, payload: toBytes(payload), headers, fairnessKey, weight };
    const lease = { leasedAt: now, leaseExpiresAt: now + LEASE_MS };
    const recorder = new Recorder();
    super({ id, attempt, redrives, enqueuedAt, ...content, ...lease }, recorder, () => {});
    this.#recorder = recorder;
  }

  /** `undefined` until the delivery is settled. */
  get settlement(): Settlement | undefined {
    return this.#recorder.settlement;
  }

  /**
   * Calls `handler`, and settles the delivery by its result as a worker does. Aborting `signal`
   * stands for the end of a shutdown's grace period. A failed assertion in the handler is thrown.
   */
  async run(handler: Handler, signal = new AbortController().signal): Promise<Settlement> {
    checkHandler(handler);
    let settle = () => this.ack();
    const unregister = onAbort(signal, () => {
      this.cancelCause ??= "shutdown";
    });
    try {
      checkResult(await handler(this, signal));
    } catch (error) {
      if (isFailedAssertion(error)) throw error;
      settle = () => settleFailure(this, error);
    } finally {
      unregister();
    }
    if (!this.settled) await (signal.aborted ? this.requeue() : settle());
    return this.settlement as Settlement;
  }
}

/** Node, Deno, Chai and Vitest use this name. The errors of Jest and Bun have none of their own. */
function isFailedAssertion(error: unknown): boolean {
  const { name, message, matcherResult } = Object(error);
  return name === "AssertionError" || !!matcherResult || /^expect\(/.test(message);
}

class Recorder implements LeaseRequests {
  settlement: Settlement | undefined;

  readonly ack = { add: async () => this.#record({ kind: "ack" }) };

  readonly nack: LeaseRequests["nack"] = {
    add: async ({ error: reason, retryAfterMs }) => {
      if (retryAfterMs === undefined) return this.#record({ kind: "nack", reason });
      if (retryAfterMs === 0 && reason === REQUEUE) return this.#record({ kind: "requeue" });
      if (retryAfterMs === 0 && reason.startsWith(REJECT_PREFIX)) {
        return this.#record({ kind: "reject", reason: reason.slice(REJECT_PREFIX.length) });
      }
      for (const [kind, prefix] of POSTPONEMENTS) {
        if (retryAfterMs === 0 || !reason.startsWith(prefix)) continue;
        return this.#record({ kind, reason: reason.slice(prefix.length), delayMs: retryAfterMs });
      }
      return this.#record({ kind: "nack", reason, retryAfterMs });
    },
  };

  readonly extend: LeaseRequests["extend"] = {
    add: async ({ byMs }) => ({ errno: 0, leaseExpiresAt: Date.now() + byMs }),
  };

  #record(settlement: Settlement) {
    this.settlement ??= settlement;
    return { errno: 0 };
  }
}
