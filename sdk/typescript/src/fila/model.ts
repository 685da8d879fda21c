// The values that requests take and return. Times are milliseconds since the Unix epoch.

import type { Body } from "../core/bytes.js";

/** A message to enqueue. */
export interface Message {
  queue: string;
  payload: Body;
  headers?: Record<string, string>;
  /** The group, such as a tenant, whose share of deliveries the message uses. */
  fairnessKey?: string;
  /** The size of the fairness key's share. Default: 1. */
  weight?: number;
  /** The broker does not deliver the message before this delay ends. A negative one is none. */
  delayMs?: number;
  /** The queue drops a later message with the same key. */
  idempotencyKey?: string;
  /**
   * From 0 to 255; a higher one is delivered first. It is sent as a header, and needs a queue from
   * `ensureQueue`, or one whose `priority-header` names that header. Other queues ignore it.
   */
  priority?: number;
  /**
   * The message expires after this time. It is sent as a header, and needs a queue from
   * `ensureQueue`, or one whose `ttl-header` names that header. Other queues ignore it.
   */
  ttlMs?: number;
}

/** A message whose payload is the JSON text of a value. */
export interface JsonMessage extends Omit<Message, "payload"> {
  /** The header `content-type` defaults to `application/json`. */
  json: unknown;
  payload?: undefined;
}

/** A fairness key or an idempotency key. A number stands for its decimal text. */
export type Key = string | number | bigint;

type KeyName = "fairnessKey" | "idempotencyKey";

/** What `send` takes: a message whose keys may also be numbers. */
export type MessageInput = (Omit<Message, KeyName> | Omit<JsonMessage, KeyName>) & {
  [Name in keyof Pick<Message, KeyName>]: Key;
};

/** A message that the broker has stored. */
export interface Sent {
  /** The message's UUID. For a duplicate, it is that of the original. */
  id: string;
  duplicate: boolean;
}

/** One property of a message. The last three kinds are valid only in deduplication keys. */
export interface KeyPart {
  kind: "header" | "fairnessKey" | "attribute" | "idempotencyKey" | "payloadHash" | "headersHash";
  /** The name of the header or attribute. */
  name?: string;
}

/** A rate limit, shared by all subscriptions that declare its name. */
export interface Throttle {
  name: string;
  /** At most `maxDeliveries` happen in any sliding window of `windowMs`. */
  limits: { maxDeliveries: number; windowMs: number }[];
  /** Each value of the key has its own bucket. Default: one bucket for all messages. */
  key?: KeyPart[];
  /** What applies to messages without the key. Default: one `shared` bucket. */
  whenKeyMissing?: "shared" | "unthrottled";
}

/** The settings of a queue that can change. The broker's configuration has the defaults. */
export interface QueueUpdate {
  /** The Lua script that classifies new messages. `null` removes it. */
  onEnqueue?: string | null;
  /** The Lua script that chooses between retrying and dead-lettering. `null` removes it. */
  onFailure?: string | null;
  /** The duration of a lease. */
  visibilityTimeoutMs?: number;
  /** How long a deduplication key is remembered after its message has left. */
  dedupWindowMs?: number;
  /** The number of deliveries after which a failed message is dead-lettered. */
  maxAttempts?: number;
  backoff?: "default" | "none" | "fixed" | "exponential";
  backoffInitialMs?: number;
  backoffMaxMs?: number;
  /** A `fast` queue keeps leases in memory, and may deliver a message again after a crash. */
  deliveryDurability?: "committed" | "fast";
  /** How long consumers of a `fast` queue can reclaim their leases after a crash. */
  reclaimGraceMs?: number;
  /** The number of script failures after which a parked message is dead-lettered. 0 is never. */
  parkDeadLetterAfter?: number;
}

/** The settings of a new queue. */
export interface QueueSettings extends QueueUpdate {
  /** One message at a time is in flight in the whole `queue`, or per ordering `key`. */
  ordering?: "none" | "queue" | "key";
  orderingKey?: KeyPart[];
  whenOrderingKeyMissing?: "reject" | "unordered";
  /** What identifies duplicates. Default: the idempotency key. */
  dedupKey?: KeyPart[];
  /** What happens to a message on which `onEnqueue` fails. Default: `reject`. */
  scriptFailure?: "reject" | "park";
}

/** A queue in a listing. */
export interface QueueSummary {
  name: string;
  /** The pending messages, without those in flight. */
  depth: number;
  inFlight: number;
  activeConsumers: number;
  /** 0 on a single node. */
  leaderNodeId: bigint;
}

/** The statistics of a queue. */
export interface QueueStats extends Omit<QueueSummary, "name"> {
  delayed: number;
  /** The messages that are parked after a script failure. */
  unclassified: number;
  /** 0 if no message is parked. */
  oldestUnclassifiedAt: number;
  throttled: number;
  activeFairnessKeys: number;
  quantum: number;
  replicationCount: number;
  fairnessKeys: { key: string; pending: number; deficit: number; weight: number }[];
  throttles: ThrottleSummary[];
}

/** A throttle with the limits of all its declarations. */
export interface ThrottleSummary extends Required<Throttle> {
  declaringSubscribers: number;
}

/** The statistics of one bucket of a throttle. */
export interface ThrottleBucket {
  /** Whether this is the bucket of messages without the key. */
  shared: boolean;
  /** One value for each part of the key. */
  values: string[];
  /** The deliveries in the window of each limit. */
  counted: number[];
  waiting: number;
  /** When the next delivery fits all limits. 0 is now. */
  nextRoomAt: number;
}

/** The statistics of a throttle. */
export interface ThrottleStats {
  summary: ThrottleSummary;
  queues: string[];
  activeBuckets: number;
  bucketsAtLimit: number;
  waiting: number;
  /** The buckets with the most waiting messages. */
  buckets: ThrottleBucket[];
}

/** The options of a redrive. */
export interface RedriveOptions {
  /** Default: all messages. */
  count?: number;
  /** The messages on which `onEnqueue` runs again. Default: `all`. */
  reclassify?: "all" | "unclassified" | "none";
}

/** The numbers of messages that a redrive moved, and that it left behind. */
export interface Redriven {
  redriven: number;
  leftUnclassified: number;
  rejectedByScript: number;
}

/** An API key without its secret. */
export interface ApiKey {
  keyId: string;
  name: string;
  createdAt: number;
  /** 0 is never. */
  expiresAt: number;
  superadmin: boolean;
}

/** A grant on the queues whose names match the glob `pattern`. */
export interface Permission {
  kind: "produce" | "consume" | "admin";
  pattern: string;
}

/** The permissions of an API key. */
export interface Acl {
  keyId: string;
  superadmin: boolean;
  permissions: Permission[];
}

/** The leader of a queue. Its ID is 0 and its address is empty if it is unknown. */
export interface Route {
  queue: string;
  leaderNodeId: bigint;
  leaderAddr: string;
  shards: { index: number; leaderNodeId: bigint; leaderAddr: string }[];
}

/** Whether the cluster moves leaders automatically. */
export type Rebalancing = "enabled" | "paused" | "disabled";

/** The members and the state of a cluster. */
export interface ClusterStatus {
  metaLeaderNodeId: bigint;
  rebalancing: Rebalancing;
  /** 0 unless rebalancing is paused. */
  pauseEndsAt: number;
  nodes: {
    nodeId: bigint;
    addr: string;
    state: "up" | "unreachable" | "draining";
    queueLeaderships: number;
  }[];
}
