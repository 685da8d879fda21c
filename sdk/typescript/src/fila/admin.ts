import { checkOptions, type Known } from "../core/unknown-options.js";
import type { Cluster } from "./cluster.js";
import { FilaError, hasCode } from "./errors.js";
import type * as model from "./model.js";
import * as wire from "./protocol.js";

const QUEUE_UPDATE: Known<model.QueueUpdate> = {
  onEnqueue: true,
  onFailure: true,
  visibilityTimeoutMs: true,
  dedupWindowMs: true,
  maxAttempts: true,
  backoff: true,
  backoffInitialMs: true,
  backoffMaxMs: true,
  deliveryDurability: true,
  reclaimGraceMs: true,
  parkDeadLetterAfter: true,
};
const QUEUE_SETTINGS: Known<model.QueueSettings> = {
  ...QUEUE_UPDATE,
  ordering: true,
  orderingKey: true,
  whenOrderingKeyMissing: true,
  dedupKey: true,
  scriptFailure: true,
};

type Call<Q, R> = wire.Call<Q, R & { errno: number }>;

/** Manages queues, configuration, API keys and the cluster. It needs the `admin` permission. */
export class Admin {
  readonly #cluster: Cluster;

  /** @internal */
  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /**
   * Creates a queue and its dead-letter queue, `NAME.dlq`. Returns the queue's ID.
   * `Management.ensureQueue` also accepts an existing queue, and has further settings.
   */
  async createQueue(name: string, settings: model.QueueSettings = {}): Promise<string> {
    checkOptions("createQueue", settings, QUEUE_SETTINGS);
    const onEnqueue = settings.onEnqueue ?? undefined;
    const onFailure = settings.onFailure ?? undefined;
    const request = { ...settings, name, onEnqueue, onFailure };
    return (await this.#write(wire.createQueue, request, `create queue "${name}"`)).queueId;
  }

  /** Changes the given settings of a queue. */
  async updateQueue(name: string, changes: model.QueueUpdate): Promise<void> {
    checkOptions("updateQueue", changes, QUEUE_UPDATE);
    await this.#write(wire.updateQueue, { ...changes, name }, `update queue "${name}"`);
  }

  /** Deletes a queue, its dead-letter queue and their messages. */
  async deleteQueue(name: string): Promise<void> {
    await this.#write(wire.deleteQueue, { name }, `delete queue "${name}"`);
  }

  /** Lists the queues that the API key may use. */
  async listQueues(): Promise<model.QueueSummary[]> {
    return (await this.#read(wire.listQueues, {}, "list the queues")).queues;
  }

  /** Returns the statistics of a queue. */
  queueStats(name: string): Promise<model.QueueStats> {
    return this.#read(wire.getStats, { name }, `read queue "${name}"`);
  }

  /** Moves messages from the dead-letter queue `name` back to its parent. */
  async redrive(name: string, options?: model.RedriveOptions): Promise<model.Redriven> {
    checkOptions("redrive", options, { count: true, reclassify: true });
    return this.#write(wire.redrive, { ...options, name }, `redrive queue "${name}"`);
  }

  /** Sets a value that scripts read with `fila.get`. */
  async setConfig(key: string, value: string): Promise<void> {
    await this.#write(wire.setConfig, { key, value }, `set "${key}"`);
  }

  /** Returns a value, or `undefined` if the key is not set. */
  async getConfig(key: string): Promise<string | undefined> {
    try {
      return (await this.#read(wire.getConfig, { key }, `read "${key}"`)).value;
    } catch (error) {
      if (hasCode(error, "InvalidConfigValue")) return undefined;
      throw error;
    }
  }

  /** Returns the values whose keys start with `prefix`. */
  async listConfig(prefix = ""): Promise<Record<string, string>> {
    return (await this.#read(wire.listConfig, { prefix }, "list the configuration")).entries;
  }

  /** Creates an API key. The broker returns its secret, `key`, only this once. */
  async createApiKey(
    name: string,
    options?: Partial<Pick<model.ApiKey, "expiresAt" | "superadmin">>,
  ): Promise<{ keyId: string; key: string; superadmin: boolean }> {
    checkOptions("createApiKey", options, { expiresAt: true, superadmin: true });
    return this.#write(wire.createApiKey, { ...options, name }, `create API key "${name}"`);
  }

  /** Revokes an API key and ends its connections. */
  async revokeApiKey(keyId: string): Promise<void> {
    // The error omits the ID, because a caller may have passed the secret by mistake.
    await this.#write(wire.revokeApiKey, { keyId }, "revoke the API key");
  }

  /** Lists the API keys. */
  async listApiKeys(): Promise<model.ApiKey[]> {
    return (await this.#read(wire.listApiKeys, {}, "list the API keys")).keys;
  }

  /** Replaces the permissions of an API key. */
  async setAcl(keyId: string, permissions: model.Permission[]): Promise<void> {
    await this.#write(wire.setAcl, { keyId, permissions }, "set the key's permissions");
  }

  /** Returns the permissions of an API key. */
  getAcl(keyId: string): Promise<model.Acl> {
    return this.#read(wire.getAcl, { keyId }, "read the key's permissions");
  }

  /** Returns the statistics of a throttle and of its `topBuckets` busiest buckets. */
  async throttleStats(
    name: string,
    options: { topBuckets?: number } = {},
  ): Promise<model.ThrottleStats> {
    checkOptions("throttleStats", options, { topBuckets: true });
    const { topBuckets = 10 } = options;
    return this.#read(wire.getThrottleStats, { name, topBuckets }, `read throttle "${name}"`);
  }

  /** Returns the bucket for the values of a throttle's key, or the `"shared"` bucket. */
  async throttleBucket(
    name: string,
    values: string[] | "shared" = [],
  ): Promise<model.ThrottleBucket> {
    const request = values === "shared" ? { name, shared: true } : { name, values };
    return (await this.#read(wire.getThrottleBucket, request, `read throttle "${name}"`)).bucket;
  }

  /** Returns the leaders of the given queues, or of all queues. */
  async routes(queues: string[] = []): Promise<model.Route[]> {
    return (await this.#read(wire.getRoutes, { queues }, "read the routes")).routes;
  }

  /** Returns the nodes of the cluster and their states. */
  clusterStatus(): Promise<model.ClusterStatus> {
    return this.#read(wire.getClusterStatus, {}, "read the cluster's status");
  }

  /** Moves all leaderships away from a node. `cancel` ends the drain instead. */
  async drainNode(nodeId: bigint, options: { cancel?: boolean } = {}): Promise<void> {
    checkOptions("drainNode", options, { cancel: true });
    const { cancel = false } = options;
    await this.#write(wire.drainNode, { nodeId, drain: !cancel }, `drain node ${nodeId}`);
  }

  /** Makes a node the leader of a queue. Rebalancing may undo this. */
  async moveQueueLeader(name: string, nodeId: bigint): Promise<void> {
    await this.#write(wire.moveQueueLeader, { name, nodeId }, `move "${name}" to node ${nodeId}`);
  }

  /** Enables or disables rebalancing, or pauses it for `pauseMs`. */
  async setRebalancing(mode: model.Rebalancing, options: { pauseMs?: number } = {}): Promise<void> {
    checkOptions("setRebalancing", options, { pauseMs: true });
    const { pauseMs = 0 } = options;
    await this.#write(wire.setRebalancing, { mode, pauseMs }, `set rebalancing to ${mode}`);
  }

  #read<Q, R>(call: Call<Q, R>, request: NoInfer<Q>, action: string) {
    return this.#request(call, request, action, true);
  }

  #write<Q, R>(call: Call<Q, R>, request: NoInfer<Q>, action: string) {
    return this.#request(call, request, action, false);
  }

  async #request<Q, R>(call: Call<Q, R>, request: Q, action: string, repeatable: boolean) {
    const body = wire.encode(call.request, request);
    return this.#cluster.run(
      async (connection) => {
        const { errno, ...result } = await connection.request(call, body);
        if (errno !== 0) throw new FilaError(errno, `cannot ${action}`);
        return result;
      },
      { repeat: () => repeatable },
    );
  }
}
