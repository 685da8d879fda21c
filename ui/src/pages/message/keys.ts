// Handles and the stored keys of named jobs, whose leading fields follow their lengths in bytes.

import type { Schemas } from "../../api/client";

const encode = (text: string) => new TextEncoder().encode(text);
const join = (field: string, rest: string) => `${encode(field).length}:${field}:${rest}`;

function split(text = ""): [field: string, rest: string] | undefined {
  const [, length, tail] = /^(\d+):(.*)/s.exec(text) ?? [];
  const field = new TextDecoder().decode(encode(tail ?? "").slice(0, Number(length)));
  return tail?.startsWith(`${field}:`) ? [field, tail.slice(field.length + 1)] : undefined;
}

export const handleOf = (queue: string, key: string) => join(queue, key);

export function parseHandle(handle?: string) {
  const [queue, key] = split(handle) ?? [];
  return queue && key ? { queue, key } : undefined;
}

export const storedKeyOf = (type: string, tenant: string, key: string) =>
  join(type, join(tenant, key));

/** Only the key of a named job has a type and a tenant. */
export function parseKey(stored: string): { key: string; type?: string; tenant?: string } {
  const [type, rest] = split(stored) ?? [];
  const [tenant, key] = split(rest) ?? [];
  return key === undefined ? { key: stored } : { key, type, tenant };
}

/** The broker stores only the hash of a key, so a job shows its key only if a header has it. */
export function keyIn({ headers }: Schemas["Message"]): string | undefined {
  const key: unknown = headers["x-idempotency-key"] ?? headers["tanda-track"];
  return key == null ? undefined : String(key);
}
