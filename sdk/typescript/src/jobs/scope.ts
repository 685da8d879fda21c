import { JOB_HEADER, toKey } from "../fila/message.js";
import { UNIQUE_HEADER } from "./definition.js";
import { scoped, toHandle } from "./keys.js";
import type { JobMessage } from "./model.js";

/**
 * The name and the tenant in a message's keys, before middleware changes the message. A middleware
 * sees the keys in their stored form, so their tenant is replaced afterwards.
 */
export class Scope {
  readonly #name: string;
  readonly #tenant: string;
  readonly #idempotencyKey: string;

  constructor(message: JobMessage) {
    this.#name = message.headers[JOB_HEADER] ?? "";
    this.#tenant = tenantIn(message);
    this.#idempotencyKey = message.idempotencyKey ?? "";
  }

  /** Gives the keys the message's current tenant. A key that a middleware has replaced stays. */
  apply(message: JobMessage): JobMessage {
    const tenant = tenantIn(message);
    if (tenant === this.#tenant) return message;
    const headers = { ...message.headers };
    const unique = headers[UNIQUE_HEADER];
    if (unique) headers[UNIQUE_HEADER] = this.#move(unique, tenant);
    const key = message.idempotencyKey;
    const idempotencyKey = typeof key === "string" ? this.#move(key, tenant) : key;
    return { ...message, headers, idempotencyKey };
  }

  /** Returns the tracking handle for a result of `apply`. */
  handleOf(stored: JobMessage): string {
    const tenant = tenantIn(stored);
    const key = `${stored.idempotencyKey}`;
    // A handle cannot hold a key of another form.
    const isScoped = key.startsWith(scoped(this.#name, tenant, ""));
    return toHandle(stored.queue, isScoped ? key : this.#move(this.#idempotencyKey, tenant));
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
