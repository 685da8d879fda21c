import { JOB_HEADER } from "../fila/message.js";
import type { Key } from "../fila/model.js";
import { UNIQUE_HEADER } from "./definition.js";
import { scoped } from "./keys.js";
import type { JobMessage } from "./model.js";
import { tenantIn } from "./scope.js";

/**
 * The messages of a batch, before the middleware. They differ only in their payloads and keys, and
 * whole messages would take several times the memory.
 */
export class BatchJobs {
  readonly #payloads: JobMessage["payload"][] = [];
  readonly #idempotencyKeys: (Key | undefined)[] = [];
  readonly #uniqueKeys: (string | undefined)[] = [];
  #first: JobMessage | undefined;

  get length(): number {
    return this.#payloads.length;
  }

  /** `idempotencyKey` is the sender's own, without the message's prefix. */
  push(message: JobMessage, idempotencyKey: Key | undefined): void {
    this.#first ??= message;
    this.#payloads.push(message.payload);
    this.#idempotencyKeys.push(idempotencyKey);
    this.#uniqueKeys.push(message.headers[UNIQUE_HEADER]);
  }

  slice(start = 0, end?: number): JobMessage[] {
    const first = this.#first as JobMessage;
    return this.#payloads.slice(start, end).map((payload, offset) => {
      const unique = this.#uniqueKeys[start + offset];
      const headers = { ...first.headers, ...(unique && { [UNIQUE_HEADER]: unique }) };
      const key = this.#idempotencyKeys[start + offset];
      const idempotencyKey =
        key == null ? undefined : scoped(`${first.headers[JOB_HEADER]}`, tenantIn(first), `${key}`);
      return { ...first, payload, headers, idempotencyKey };
    });
  }
}
