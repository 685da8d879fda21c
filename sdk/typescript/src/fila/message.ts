// Converts what the application passes to the fields of Fila's frames.

import { integer } from "../core/errors.js";
import type { JsonMessage, Key, Message, MessageInput } from "./model.js";

export const JOB_HEADER = "tanda-job";
export const PRIORITY_HEADER = "tanda-priority";
export const TTL_HEADER = "tanda-ttl-ms";

export interface HeaderNames {
  /** The header that carries a message's `priority`. Default: `tanda-priority`. */
  priorityHeader?: string;
  /** The header that carries a message's `ttlMs`. Default: `tanda-ttl-ms`. */
  ttlHeader?: string;
}

/** Returns the message to encode, and leaves the application's objects unchanged. */
export function prepare(input: MessageInput, names: HeaderNames): Message {
  const given = withWireValues(input);
  const message = "json" in given ? withJsonPayload(given) : given;
  const { priority, ttlMs } = message;
  if (priority === undefined && ttlMs === undefined) return message;
  const { priorityHeader = PRIORITY_HEADER, ttlHeader = TTL_HEADER } = names;
  const headers = { ...message.headers };
  if (priority !== undefined) headers[priorityHeader] = `${integer("priority", priority, 0, 255)}`;
  if (ttlMs !== undefined) {
    const rounded = ttlMs > 0 ? Math.ceil(ttlMs) : ttlMs;
    headers[ttlHeader] = `${integer("ttlMs", rounded, 0, Number.MAX_SAFE_INTEGER)}`;
  }
  return { ...message, headers };
}

/** Returns the text of a numeric key, and any other value unchanged. */
export function toKey<T>(name: string, key: Key | T): string | T {
  // Distinct IDs beyond this range round to the same number, so their messages would share a key.
  if (typeof key === "number" && !(Math.abs(key) <= Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`${name} is ${key}, which is not exact; pass a string or a bigint`);
  }
  return typeof key === "number" || typeof key === "bigint" ? `${key}` : key;
}

/** Accepts a delay that was computed from a time, which may have passed or have a fraction. */
export function toDelayMs(name: string, ms: number | undefined): number | undefined {
  if (ms == null) return undefined;
  const rounded = Number.isFinite(ms) ? Math.max(0, Math.ceil(ms)) : ms;
  return integer(name, rounded, 0, Number.MAX_SAFE_INTEGER);
}

function withWireValues(input: MessageInput): Message | JsonMessage {
  const fairnessKey = toKey<undefined>("fairnessKey", input.fairnessKey);
  const idempotencyKey = toKey<undefined>("idempotencyKey", input.idempotencyKey);
  const delayMs = toDelayMs("delayMs", input.delayMs);
  const isUnchanged =
    fairnessKey === input.fairnessKey &&
    idempotencyKey === input.idempotencyKey &&
    delayMs === input.delayMs;
  if (isUnchanged) return input as Message | JsonMessage;
  return { ...input, fairnessKey, idempotencyKey, delayMs };
}

function withJsonPayload(message: JsonMessage): Message {
  // A delivery that is sent on has a payload and the method `json`.
  if (message.payload !== undefined) {
    if (message.json === undefined || typeof message.json === "function") return message as never;
    throw new TypeError("the message has both payload and json; pass one of them");
  }
  const payload = JSON.stringify(message.json);
  if (payload === undefined) {
    throw new TypeError(`json has the type ${typeof message.json}; pass a JSON value`);
  }
  const headers = { "content-type": "application/json", ...message.headers };
  // V8 is slow to add properties to the result of a spread.
  return Object.assign({}, message, { payload, headers });
}
