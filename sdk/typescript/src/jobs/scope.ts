import { JOB_HEADER, toKey } from "../fila/message.js";
import { UNIQUE_HEADER } from "./definition.js";
import { RESERVED_HEADERS, TRACK_HEADER } from "./headers.js";
import { scoped } from "./keys.js";
import type { JobMessage } from "./model.js";

/**
 * The name and the tenant in a message's keys, before middleware changes the message. A middleware
 * sees the keys in their stored form, so their tenant is replaced afterwards.
 */
export class Scope {
  readonly #name: string;
  readonly #tenant: string;
  readonly #reserved: (string | undefined)[];

  constructor(message: JobMessage) {
    this.#name = message.headers[JOB_HEADER] ?? "";
    this.#tenant = tenantIn(message);
    this.#reserved = RESERVED_HEADERS.map((it) => message.headers[it]);
  }

  /**
   * Gives the keys the message's current tenant, and restores the reserved headers. A key that a
   * middleware has replaced stays.
   */
  apply(message: JobMessage): JobMessage {
    return this.#withReservedHeaders(this.#withMovedKeys(message));
  }

  #withMovedKeys(message: JobMessage): JobMessage {
    const tenant = tenantIn(message);
    if (tenant === this.#tenant) return message;
    const headers = { ...message.headers };
    const unique = headers[UNIQUE_HEADER];
    if (unique) headers[UNIQUE_HEADER] = this.#move(unique, tenant);
    const key = message.idempotencyKey;
    const idempotencyKey = typeof key === "string" ? this.#move(key, tenant) : key;
    return { ...message, headers, idempotencyKey };
  }

  #withReservedHeaders(message: JobMessage): JobMessage {
    let { headers } = message;
    RESERVED_HEADERS.forEach((name, index) => {
      const original = this.#reserved[index];
      const value = original && name === TRACK_HEADER ? message.idempotencyKey : original;
      if (headers[name] === value) return;
      const { [name]: _, ...others } = headers;
      headers = value === undefined ? others : { ...others, [name]: `${value}` };
    });
    return headers === message.headers ? message : { ...message, headers };
  }

  #move(key: string, tenant: string): string {
    return key.replace(scoped(this.#name, this.#tenant, ""), () => scoped(this.#name, tenant, ""));
  }
}

/** Moves a job to a tenant, together with its keys. */
export function withTenant(message: JobMessage, tenant: string): JobMessage {
  return new Scope(message).apply({ ...message, fairnessKey: tenant || undefined });
}

/** Empty if the message has no tenant. */
export function tenantIn(message: JobMessage): string {
  return toKey<never>("the tenant", message.fairnessKey ?? "");
}

export function describeTenant(tenant: string): string {
  return tenant ? `the tenant "${tenant}"` : "no tenant";
}
