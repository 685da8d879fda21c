// Converts between the field names of the HTTP API and those of this package.

import { Buffer } from "node:buffer";
import { toKey } from "../fila/message.js";
import type { MessageInfo } from "./model.js";

/**
 * An omitted field widens a removal or a pause. This function therefore keeps unknown fields, which
 * the broker refuses, and refuses fields without a value, except the `nullable` ones.
 */
export function toRequest(fields: object, nullable: string[] = []): object {
  for (const [name, value] of Object.entries(fields)) {
    if (value == null && !nullable.includes(name)) {
      throw new TypeError(`${name} is ${value}; pass a value, or omit the field`);
    }
  }
  const key = "fairnessKey" in fields && { fairnessKey: toKey("fairnessKey", fields.fairnessKey) };
  return renamed({ ...fields, ...key }, (name) =>
    name.replace(/[A-Z]/g, (it) => `_${it.toLowerCase()}`),
  );
}

export interface MessageResponse {
  id: string;
  queue: string;
  message: { payload: string; payload_encoding: string } | null;
  history: { events: object[] };
}

export function toMessageInfo({ id, queue, message, history }: MessageResponse): MessageInfo {
  const { payload = "", payload_encoding, ...fields } = message ?? {};
  const bytes = Buffer.from(payload, payload_encoding === "base64" ? "base64" : "utf8");
  return {
    id,
    queue,
    message: message && fromResponse({ ...fields, payload: bytes }),
    history: fromResponse({ ...history, events: history.events.map(fromResponse) }),
  } as MessageInfo;
}

function fromResponse(fields: object): object {
  return renamed(fields, (name) =>
    name.replace(/_ms$/, "").replace(/_(.)/g, (_, letter) => letter.toUpperCase()),
  );
}

function renamed(fields: object, rename: (name: string) => string): object {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [rename(name), value]));
}
