// The driver's Fila commands.

import { connect, PermanentError } from "tanda-client";
import { camel, fromBase64, mapEntries, results, snake, toBase64 } from "./driver.js";

/** Renames the keys of a value at every depth, and the kinds of key parts. */
function renamed(value, rename) {
  if (Array.isArray(value)) return value.map((item) => renamed(item, rename));
  if (value === null || typeof value !== "object") return value;
  return mapEntries(value, (key, item) => [
    rename(key),
    key === "kind" ? rename(item) : renamed(item, rename),
  ]);
}

export const input = (value) => renamed(value, camel);
const output = (value) => renamed(value, (key) => snake(key).replace(/_at$/, "_at_ms"));

export const message = ({ payload, json, headers, ...rest }) => ({
  ...input(rest),
  headers: headers ?? undefined,
  ...(json === undefined ? { payload: fromBase64(payload) } : { json }),
});
const present = ({ payload, headers, ...rest }) => ({
  ...output(rest),
  headers,
  payload: toBase64(payload),
});

function settings({ client: _client, name: _name, ...args }) {
  const script = (text) => (text === "" ? null : text);
  return { ...input(args), onEnqueue: script(args.on_enqueue), onFailure: script(args.on_failure) };
}

const ADMIN = {
  create_queue: async (admin, args) => ({
    queueId: await admin.createQueue(args.name, settings(args)),
  }),
  update_queue: (admin, args) => admin.updateQueue(args.name, settings(args)),
  delete_queue: (admin, { name }) => admin.deleteQueue(name),
  list_queues: async (admin) => ({ queues: await admin.listQueues() }),
  queue_stats: (admin, { name }) => admin.queueStats(name),
  redrive: (admin, { name, count, reclassify }) => admin.redrive(name, { count, reclassify }),
  set_config: (admin, { key, value }) => admin.setConfig(key, value),
  get_config: async (admin, { key }) => ({ value: (await admin.getConfig(key)) ?? null }),
  create_api_key: (admin, { name, expires_at_ms, superadmin }) =>
    admin.createApiKey(name, { expiresAt: expires_at_ms, superadmin }),
  revoke_api_key: (admin, { key_id }) => admin.revokeApiKey(key_id),
  list_api_keys: async (admin) => ({ keys: await admin.listApiKeys() }),
  set_acl: (admin, { key_id, permissions }) => admin.setAcl(key_id, permissions),
  get_acl: (admin, { key_id }) => admin.getAcl(key_id),
  throttle_stats: (admin, { name, top_buckets }) =>
    admin.throttleStats(name, { topBuckets: top_buckets }),
  throttle_bucket: (admin, { name, shared, values }) =>
    admin.throttleBucket(name, shared ? "shared" : values),
  routes: async (admin, { queues }) => ({ routes: await admin.routes(queues) }),
  cluster_status: (admin) => admin.clusterStatus(),
  set_rebalancing: (admin, { mode, pause_ms }) => admin.setRebalancing(mode, { pauseMs: pause_ms }),
  drain_node: (admin, { node_id, drain }) => admin.drainNode(BigInt(node_id), { cancel: !drain }),
  move_queue_leader: (admin, { name, node_id }) => admin.moveQueueLeader(name, BigInt(node_id)),
};

/** The span recorders of traced clients, by name. */
const recorders = new Map();

const workers = (driver) => ({
  "worker.start": async ({ client, worker, queue, ...args }, { consumer }) => {
    const handler = (delivery, signal) =>
      new Promise((resolve, reject) => {
        const json = args.json ? delivery.json({ permanent: true }) : undefined;
        const job = driver.register({ resolve, reject, delivery });
        signal.addEventListener("abort", () => {
          driver.emit({ event: "cancelled", worker, job, cause: delivery.cancelCause });
          if (!args.ignore_cancel) resolve();
        });
        const span_id = recorders.get(client)?.activeSpanId();
        driver.emit({ event: "job", worker, job, message: present(delivery), json, span_id });
      });
    const { concurrency, timeoutMs, renewIntervalMs } = input(args);
    const chosen = args.block_while ? await blocking(args.block_while) : handler;
    const running = consumer.work(queue, chosen, { concurrency, timeoutMs, renewIntervalMs });
    driver.handles.set(worker, running);
    await running;
  },
  "worker.finish": ({ job, error, permanent, cause, members, later, delay_ms, text }) => {
    const { resolve, reject, delivery } = driver.handles.get(job);
    if (later) return resolve(delivery[camel(later)](delay_ms, text));
    if (error == null) return resolve();
    const Failure = permanent ? PermanentError : Error;
    const options = cause == null ? {} : { cause: new Error(cause) };
    const errors = members?.map((text) => new Failure(text));
    reject(errors ? new AggregateError(errors, error, options) : new Failure(error, options));
  },
  "worker.stop": async ({ worker, timeout_ms }) =>
    (await driver.handles.get(worker)).stop({ timeoutMs: timeout_ms }),
});

async function blocking(path) {
  const { existsSync } = await import("node:fs");
  const neverNotified = new Int32Array(new SharedArrayBuffer(4));
  return (delivery) => {
    while (delivery.text() === "block" && existsSync(path)) Atomics.wait(neverNotified, 0, 0, 10);
  };
}

export const fila = (readTls) => (driver) => ({
  "fila.connect": async (args) => {
    if (args.tracing) recorders.set(args.client, (await import("./tracing.js")).record());
    await driver.connect(args, (shared) =>
      connect(args.addresses, {
        ...shared,
        apiKey: args.api_key ?? undefined,
        tls: args.tls && readTls(args.tls),
        priorityHeader: args.priority_header,
        ttlHeader: args.ttl_header,
        tracer: recorders.get(args.client)?.tracer,
      }),
    );
  },
  "trace.spans": ({ client }) => ({ spans: recorders.get(client).spans() }),
  "fila.send": (args, { producer }) => producer.send(message(args.message)),
  "fila.send_batch": async ({ messages }, { producer }) =>
    results(await producer.sendBatch(messages.map(message))),
  "fila.send_many": async ({ messages }, { producer }) =>
    results(await Promise.allSettled(messages.map((each) => producer.send(message(each))))),
  "fila.subscribe": async ({ sub, queue, prefetch, throttles }, { consumer }) => {
    const subscription = await consumer.subscribe(queue, { prefetch, throttles: input(throttles) });
    driver.handles.set(sub, { subscription, present });
  },
  "fila.ack": ({ delivery }) => driver.handles.get(delivery).ack(),
  "fila.nack": ({ delivery, error, retry_after_ms }) =>
    driver.handles.get(delivery).nack(error, { retryAfterMs: retry_after_ms ?? undefined }),
  "fila.reject": ({ delivery, error }) => driver.handles.get(delivery).reject(error),
  "fila.postpone": ({ delivery, delay_ms, text }) =>
    driver.handles.get(delivery).postpone(delay_ms, text),
  "fila.cool_down": ({ delivery, delay_ms, text }) =>
    driver.handles.get(delivery).coolDown(delay_ms, text),
  "fila.extend": async ({ delivery, by_ms }) => ({
    lease_expires_at_ms: await driver.handles.get(delivery).extendLease(by_ms),
  }),
  // The keys of these entries are data, so they are not renamed.
  "admin.list_config": async ({ prefix }, { admin }) => ({
    entries: await admin.listConfig(prefix),
  }),
  ...mapEntries(ADMIN, (op, run) => [
    `admin.${op}`,
    async (args, { admin }) => output(await run(admin, args)),
  ]),
  ...workers(driver),
});
