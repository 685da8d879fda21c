// Compares the settings that an application wants with those of an existing queue.

import { isDeepStrictEqual } from "node:util";
import { PRIORITY_HEADER, TTL_HEADER } from "../fila/message.js";
import type { Settings } from "./model.js";

export const DEFAULTS: Settings = { "priority-header": PRIORITY_HEADER, "ttl-header": TTL_HEADER };

export interface Setting {
  value?: unknown;
  source?: string;
  /** The queue's own value, if a policy overrides it. */
  queue_value?: unknown;
  /** The queue's earlier own values, which updates have replaced. */
  replaced?: unknown[];
}

/**
 * Returns the changes that the queue needs, and describes those that would replace a value. Without
 * `update`, an earlier value also matches, so that an application can restart after an update.
 */
export function compare(wanted: Settings, current: Record<string, Setting>, update: boolean) {
  const changes: Settings = {};
  const conflicts: string[] = [];
  for (const [name, want] of Object.entries({ ...DEFAULTS, ...wanted })) {
    const { value = null, replaced = [] } = current[name] ?? {};
    const own = ownValue(current[name]);
    const matching = [value, own, ...(update ? [] : replaced)];
    if (matching.some((it) => isDeepStrictEqual(want, it))) continue;
    changes[name] = want;
    if (!(name in wanted) && value === null) continue;
    // A script may be long, or contain a secret.
    if (name === "on-enqueue" || name === "on-failure") conflicts.push(`${name} differs`);
    else conflicts.push(`${name} is ${JSON.stringify(value)}, not ${JSON.stringify(want)}`);
  }
  return { changes, conflicts };
}

/** Returns a setting's value without the policies, which may override or extend it. */
export function ownValue(setting: Setting | undefined): unknown {
  return setting?.queue_value ?? (setting?.source === "queue" ? (setting.value ?? null) : null);
}
