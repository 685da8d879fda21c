import { TandaError } from "../core/errors.js";
import { permanent } from "../fila/failure.js";
import type { SentWindow } from "../management/job-batches.js";
import type { BatchJobs } from "./batch-jobs.js";
import type { JobMessage } from "./model.js";
import { describeTenant, tenantIn, withTenant } from "./scope.js";
import type { Sender } from "./sender.js";

interface Contents {
  queue: string;
  name: string;
  /** The tenant before the middleware has run. */
  tenant: string;
  messages: BatchJobs;
  /** The middleware has run for this job. */
  final: JobMessage | undefined;
  always: boolean;
}

export interface BatchId {
  queue: string;
  name: string;
  tenant: string;
}

/** A cancellation has blocked a batch's name. A handler that throws this error is not retried. */
export class BatchCancelledError extends TandaError {
  override name = "BatchCancelledError";

  /** @internal */
  constructor(batch: string) {
    super(`the batch "${batch}" is cancelled, so its jobs were removed; use another name`);
    permanent(this);
  }
}

/**
 * The jobs of one `sendBatch`. The first job that leaves the middleware decides the tenant, unless
 * the middleware has given the final job one.
 */
export class Batch {
  readonly queue: string;
  readonly name: string;
  readonly messages: BatchJobs;
  readonly always: boolean;
  tenant: string;

  readonly #final: JobMessage | undefined;
  readonly #sender: Sender;
  #hasJob = false;

  constructor({ queue, name, tenant, messages, final, always }: Contents, sender: Sender) {
    this.queue = queue;
    this.name = name;
    this.tenant = tenant;
    this.messages = messages;
    this.always = always;
    this.#final = final;
    this.#sender = sender;
    const ofFinal = final && tenantIn(final);
    if (ofFinal && ofFinal !== tenant) this.#admit(ofFinal);
  }

  /** The final job, for the current tenant. */
  get final(): JobMessage | undefined {
    return this.#final && withTenant(this.#final, this.tenant);
  }

  /** Sends jobs through the middleware, which may change their idempotency keys. */
  async send(window: JobMessage[]): Promise<SentWindow> {
    const keys = window.map((it) => it.idempotencyKey);
    // Waiting for all jobs before the first send would block a middleware that limits concurrency.
    const sends = window.map(async (message, index) =>
      this.#sender.send(message, undefined, (it) => {
        this.#admit(tenantIn(it));
        keys[index] = it.idempotencyKey;
      }),
    );
    return { results: await Promise.allSettled(sends), keys };
  }

  #admit(tenant: string): void {
    if (this.#hasJob && tenant !== this.tenant) {
      const tenants = `${describeTenant(this.tenant)} and of ${describeTenant(tenant)}`;
      const advice = "let the middleware set one tenant, or send a batch for each";
      throw new TypeError(`the batch "${this.name}" has jobs of ${tenants}; ${advice}`);
    }
    this.#hasJob = true;
    this.tenant = tenant;
  }
}
