// The texts that identify a job. All SDKs use the same formats, with lengths in UTF-8 bytes.

import { Buffer } from "node:buffer";

/** What a tracking handle refers to. */
export interface Reference {
  queue: string;
  /** Empty unless the key is a result of `scoped`. */
  tenant: string;
  idempotencyKey: string;
}

/** All jobs of a queue share its keys, so each key starts with the job's name and tenant. */
export function scoped(name: string, tenant: string, key: string): string {
  return `${withLength(name)}${withLength(tenant)}${key}`;
}

export function toHandle(queue: string, idempotencyKey: string): string {
  return withLength(queue) + idempotencyKey;
}

export function parseHandle(handle: string): Reference {
  const [queue, idempotencyKey] = split(`${handle}`) ?? ["", ""];
  const [, afterName] = split(idempotencyKey) ?? ["", ""];
  const [tenant = ""] = split(afterName) ?? [];
  if (queue && idempotencyKey) return { queue, tenant, idempotencyKey };
  const problem = `the handle ${JSON.stringify(handle)} is malformed`;
  throw new TypeError(`${problem}; pass the text that a send with track has returned`);
}

function withLength(text: string): string {
  return `${Buffer.byteLength(text)}:${text}:`;
}

/** Returns the text that `withLength` has written, and the rest. */
function split(text: string): [string, string] | undefined {
  const [prefix, length] = /^(\d+):/.exec(text) ?? [];
  if (!prefix) return undefined;
  const first = Buffer.from(text.slice(prefix.length)).subarray(0, Number(length)).toString();
  const written = withLength(first);
  return text.startsWith(written) ? [first, text.slice(written.length)] : undefined;
}
