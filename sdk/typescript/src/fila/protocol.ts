// The layout of every Fila frame.

import { EMPTY, Writer } from "../core/bytes.js";
import {
  bigU64,
  bool,
  bytes,
  type Codec,
  choice,
  convert,
  type Decoded,
  type Encoder,
  i64,
  id64,
  list,
  optional,
  record,
  string,
  struct,
  text,
  trailing,
  u8,
  u16,
  u32,
  u64,
  uuid,
} from "./codec.js";
import type { KeyPart, Message, Permission, Throttle } from "./model.js";

export const Op = {
  handshake: 0x01,
  ping: 0x03,
  pong: 0x04,
  disconnect: 0x05,
  consume: 0x12,
  consumeOk: 0x13,
  delivery: 0x14,
  credit: 0x15,
  cancelConsume: 0x16,
  error: 0xfe,
} as const;

export const CONTINUATION = 1;
export const HEADER_BYTES = 6;

/** A request and its reply. */
export interface Call<Request, Reply> {
  op: number;
  replyOp: number;
  request: Codec<Request>;
  reply: Codec<Reply>;
}

/** A request whose body is a list of items, each with its own result. */
export interface BatchCall<Item, Result> extends Call<Item[], BatchReply<Result>> {
  item: Codec<Item>;
}

export interface BatchReply<Result> {
  results: (Result & { errno: number })[];
  hints?: Hint[];
}

type Fields<T> = { [K in keyof T]: Codec<T[K]> };

function call<Q extends object, R extends object>(
  op: number,
  request: Fields<Q>,
  reply: Fields<R>,
): Call<Q, R> {
  return { op, replyOp: op + 1, request: struct(request), reply: struct(reply) };
}

function batch<I, R extends object>(op: number, item: Codec<I>, reply: Fields<R>) {
  return { op, replyOp: op + 1, item, request: list(4, item), reply: struct(reply) };
}

/** Admin opcodes count downwards, and each reply starts with an error code. */
function admin<Q extends object, R extends object>(
  op: number,
  request: Fields<Q>,
  reply: Fields<R>,
): Call<Partial<Q>, R & { errno: number }> {
  const fields = { errno: u8, ...reply } as Fields<R & { errno: number }>;
  return { op, replyOp: op - 1, request: struct(request), reply: struct(fields) };
}

const headers = record(2);
const kind = choice(
  "header",
  "fairnessKey",
  "attribute",
  "idempotencyKey",
  "payloadHash",
  "headersHash",
);
const key = list(2, struct({ kind, name: string }));
const throttle = {
  name: string,
  limits: list(2, struct({ maxDeliveries: u64, windowMs: u64 })),
  key,
  whenKeyMissing: choice("shared", "unthrottled"),
};
const leader = { leaderNodeId: bigU64, leaderAddr: string };
const hint = struct({ queue: string, ...leader });
export type Hint = Decoded<typeof hint>;

export const handshake = call(
  Op.handshake,
  { version: u16, apiKey: optional(string), capabilities: u32 },
  { version: u16, nodeId: bigU64, maxFrame: u32, capabilities: u32 },
);
export const ping = call(Op.ping, {}, {});
/** The body of a ping that sets a property of the connection. Other brokers ignore it. */
export const property = struct({ key: string, value: string });
/** Follows the string `tanda:cancelled` in a ping of the broker. */
export const cancelled = struct({ subscription: u32, id: uuid });
export const credit = u32;
export const error = struct({ errno: u8, message: string, metadata: headers });

const message = struct({
  queue: string,
  headers,
  payload: bytes,
  fairnessKey: optional(string),
  weight: optional(u32),
  delayMs: optional(u64),
  idempotencyKey: optional(string),
}) as Codec<Message>;
export const enqueue = batch(0x10, message, {
  results: list(4, struct({ errno: u8, id: uuid, duplicate: bool })),
  hints: list(2, hint),
});

export const consume = call(
  Op.consume,
  { queue: string, credit: u32, throttles: list(2, struct(throttle) as Codec<Throttle>) },
  { consumerId: string },
);
/** With the capability `HTTP_HINTS`, a forwarding node appends the leader's address. */
export const hintedConsumeOk = struct({ consumerId: string, leaderAddr: trailing(string) });
const leased = struct({
  id: uuid,
  queue: string,
  headers,
  payload: bytes,
  fairnessKey: string,
  weight: u32,
  attempt: u32,
  redrives: u32,
  enqueuedAt: u64,
  leasedAt: u64,
  leaseExpiresAt: u64,
});
export type Leased = Decoded<typeof leased>;
export const delivery = list(4, leased);

/** The subscription that leases deliveries, and the number of its `Consume`. */
export interface Owner {
  worker: Uint8Array;
  epoch: number;
}
const owner = { worker: id64, epoch: u32 };
const counts = { attempt: u32, redrives: u32 };
const held = struct({ id: uuid, epoch: u32, ...counts });
export type Held = Decoded<typeof held>;
export const HELD_BYTES = 28;
/** With the capability `TANDA_RESUME`, this follows the fields of `Consume`. */
export const resumption = struct({ owner: struct(owner), deliveries: list(4, held) });
export const RESUMPTION_BYTES_MIN = 16;

/** With `TANDA_RESUME`, one of these for each item follows an `Ack`, `Nack` or `ExtendLease`. */
export const deliveryName = struct({ ...owner, ...counts });
export type DeliveryName = Decoded<typeof deliveryName>;
export const DELIVERY_NAME_BYTES = 20;

/** A result or progress. One for each item may follow the names in an `Ack` or `ExtendLease`. */
export const attachment = struct({ kind: choice("none", "json", "problem"), text });
export type Attachment = Decoded<typeof attachment>;
export const NO_ATTACHMENT = Uint8Array.of(0);

const lease = { queue: string, id: uuid };
const settled = { results: list(4, struct({ errno: u8 })) };
export const ack = batch(0x17, struct(lease), settled);
export const nack = batch(
  0x19,
  struct({ ...lease, error: string, retryAfterMs: optional(u64) }),
  settled,
);
export const extendLease = batch(0x1b, struct({ ...lease, byMs: u64 }), {
  results: list(4, struct({ errno: u8, leaseExpiresAt: u64 })),
});

const backoff = choice("default", "none", "fixed", "exponential");
const durability = choice("committed", "fast");
export const createQueue = admin(
  0xfd,
  {
    name: string,
    onEnqueue: optional(text),
    onFailure: optional(text),
    visibilityTimeoutMs: u64,
    ordering: choice("none", "queue", "key"),
    orderingKey: key as Codec<KeyPart[]>,
    whenOrderingKeyMissing: choice("reject", "unordered"),
    dedupKey: key as Codec<KeyPart[]>,
    dedupWindowMs: u64,
    scriptFailure: choice("reject", "park"),
    parkDeadLetterAfter: u32,
    maxAttempts: u32,
    backoff,
    backoffInitialMs: u64,
    backoffMaxMs: u64,
    deliveryDurability: durability,
    reclaimGraceMs: u64,
  },
  { queueId: string },
);

const scriptChange = convert(
  struct({ change: choice("keep", "set", "remove"), script: text }),
  ({ change, script }) => (change === "set" ? script : change === "remove" ? null : undefined),
  (script) => ({
    change: script === null ? ("remove" as const) : ("set" as const),
    script: script ?? "",
  }),
);
export const updateQueue = admin(
  0xdf,
  {
    name: string,
    onEnqueue: scriptChange,
    onFailure: scriptChange,
    visibilityTimeoutMs: optional(u64),
    dedupWindowMs: optional(u64),
    maxAttempts: optional(u32),
    backoff: optional(backoff),
    backoffInitialMs: optional(u64),
    backoffMaxMs: optional(u64),
    deliveryDurability: optional(durability),
    reclaimGraceMs: optional(u64),
    parkDeadLetterAfter: optional(u32),
  },
  {},
);
export const deleteQueue = admin(0xfb, { name: string }, {});

const summary = struct({ ...throttle, declaringSubscribers: u32 });
export const getStats = admin(
  0xf9,
  { name: string },
  {
    depth: u64,
    inFlight: u64,
    delayed: u64,
    unclassified: u64,
    oldestUnclassifiedAt: u64,
    throttled: u64,
    activeFairnessKeys: u64,
    activeConsumers: u32,
    quantum: u32,
    leaderNodeId: bigU64,
    replicationCount: u32,
    fairnessKeys: list(4, struct({ key: string, pending: u64, deficit: i64, weight: u32 })),
    throttles: list(4, summary),
  },
);
const queue = struct({
  name: string,
  depth: u64,
  inFlight: u64,
  activeConsumers: u32,
  leaderNodeId: bigU64,
});
export const listQueues = admin(0xf7, {}, { nodeCount: u32, queues: list(4, queue) });
export const redrive = admin(
  0xef,
  { name: string, count: u64, reclassify: choice("all", "unclassified", "none") },
  { redriven: u64, leftUnclassified: u64, rejectedByScript: u64 },
);

export const setConfig = admin(0xf5, { key: string, value: string }, {});
export const getConfig = admin(0xf3, { key: string }, { value: string });
export const listConfig = admin(0xf1, { prefix: string }, { entries: record(4) });

const apiKey = struct({
  keyId: string,
  name: string,
  createdAt: u64,
  expiresAt: u64,
  superadmin: bool,
});
const permissions = list(4, struct({ kind: string, pattern: string }) as Codec<Permission>);
export const createApiKey = admin(
  0xed,
  { name: string, expiresAt: u64, superadmin: bool },
  { keyId: string, key: string, superadmin: bool },
);
export const revokeApiKey = admin(0xeb, { keyId: string }, {});
export const listApiKeys = admin(0xe9, {}, { keys: list(4, apiKey) });
export const setAcl = admin(0xe7, { keyId: string, permissions }, {});
export const getAcl = admin(
  0xe5,
  { keyId: string },
  { keyId: string, superadmin: bool, permissions },
);

const bucketKey = { shared: bool, values: list(2, string) };
const bucket = struct({ ...bucketKey, counted: list(2, u64), waiting: u64, nextRoomAt: u64 });
export const getThrottleStats = admin(
  0xe3,
  { name: string, topBuckets: u32 },
  {
    summary,
    queues: list(4, string),
    activeBuckets: u64,
    bucketsAtLimit: u64,
    waiting: u64,
    buckets: list(4, bucket),
  },
);
export const getThrottleBucket = admin(0xe1, { name: string, ...bucketKey }, { bucket });

const route = struct({
  queue: string,
  ...leader,
  shards: list(4, struct({ index: u32, ...leader })),
});
const rebalancing = choice("enabled", "paused", "disabled");
const node = struct({
  nodeId: bigU64,
  addr: string,
  state: choice("up", "unreachable", "draining"),
  queueLeaderships: u32,
});
export const getRoutes = admin(0xdd, { queues: list(4, string) }, { routes: list(4, route) });
export const drainNode = admin(0xdb, { nodeId: bigU64, drain: bool }, {});
export const moveQueueLeader = admin(0xd9, { name: string, nodeId: bigU64 }, {});
export const setRebalancing = admin(0xd7, { mode: rebalancing, pauseMs: u64 }, {});
export const getClusterStatus = admin(
  0xd5,
  {},
  { metaLeaderNodeId: bigU64, rebalancing, pauseEndsAt: u64, nodes: list(4, node) },
);

const scratch = new Writer();

/** Encodes a body or one item of a batch. Throws if a value does not fit its field. */
export function encode<T>(codec: Encoder<T>, value: T): Uint8Array {
  try {
    codec.write(scratch, value, "the request");
  } catch (error) {
    scratch.take();
    throw error;
  }
  return scratch.take();
}

/** Writes `body` in as many frames as `maxFrame` requires. */
export function writeFrames(
  output: Writer,
  maxFrame: number,
  op: number,
  id: number,
  body = EMPTY,
): void {
  let rest = body;
  do {
    const chunk = rest.subarray(0, maxFrame - HEADER_BYTES);
    rest = rest.subarray(chunk.length);
    output.uint(4, HEADER_BYTES + chunk.length);
    output.uint(1, op);
    output.uint(1, rest.length > 0 ? CONTINUATION : 0);
    output.uint(4, id);
    output.bytes(chunk);
  } while (rest.length > 0);
}
