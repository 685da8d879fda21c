import { integer } from "../core/errors.js";
import { checkOptions } from "../core/unknown-options.js";
import type { QueueLimits } from "./model.js";

/** Checks the limits that an application declares for a queue, and returns a copy. */
export function validLimits(queue: string, limits: QueueLimits): QueueLimits {
  if (typeof queue !== "string" || !queue) {
    throw new TypeError(`the queue's name is ${JSON.stringify(queue)}; pass a name`);
  }
  if (queue.endsWith(".dlq")) {
    throw new TypeError(`"${queue}" is a dead-letter queue; set its limits in a policy`);
  }
  checkOptions("queue", limits, { rate: true, runningPerTenant: true });
  const { rate, runningPerTenant } = limits;
  if (runningPerTenant !== undefined) integer("runningPerTenant", runningPerTenant, 1);
  if (rate !== undefined) {
    checkOptions("rate", rate, { limit: true, perMs: true, each: true });
    integer("the rate's limit", rate.limit, 1);
    integer("perMs", rate.perMs, 1, Number.MAX_SAFE_INTEGER);
    if (![undefined, "queue", "tenant"].includes(rate.each)) {
      throw new TypeError(`each is ${JSON.stringify(rate.each)}; use "queue" or "tenant"`);
    }
  }
  return structuredClone(limits);
}

/** Returns the settings of a queue that has these throttles, of which the others stay. */
export function settingsOf(
  queue: string,
  { rate, runningPerTenant }: QueueLimits = {},
  throttles: readonly { name: string }[] = [],
): object {
  const own = rate && {
    name: `${queue}.rate`,
    key: rate.each === "tenant" ? ["fairness-key"] : [],
    max_deliveries: rate.limit,
    window_ms: rate.perMs,
  };
  return {
    ...(own && { throttles: [...throttles.filter((it) => it.name !== own.name), own] }),
    ...(runningPerTenant && { "max-in-flight-per-key": runningPerTenant }),
  };
}
