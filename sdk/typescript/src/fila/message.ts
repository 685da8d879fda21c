// Puts what Fila's frames have no field for into a message's payload and headers.

import { integer } from "../core/errors.js";
import type { JsonMessage, Message } from "./model.js";

export const PRIORITY_HEADER = "tanda-priority";
export const TTL_HEADER = "tanda-ttl-ms";

export interface HeaderNames {
  /** The header that carries a message's `priority`. Default: `tanda-priority`. */
  priorityHeader?: string;
  /** The header that carries a message's `ttlMs`. Default: `tanda-ttl-ms`. */
  ttlHeader?: string;
}

/** Returns the message to encode, and leaves the application's objects unchanged. */
export function prepare(given: Message | JsonMessage, names: HeaderNames): Message {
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
  return {
    ...message,
    payload,
    headers: { "content-type": "application/json", ...message.headers },
  };
}
