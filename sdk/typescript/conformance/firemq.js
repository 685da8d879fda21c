// The driver's FireMQ commands.

import { camel, fromBase64, mapEntries, results, snake, toBase64 } from "./driver.js";

function fromTyped(value) {
  if (value === null || typeof value !== "object") return value;
  if (Array.isArray(value)) return value.map(fromTyped);
  if ("int" in value)
    return Number.isSafeInteger(Number(value.int)) ? Number(value.int) : BigInt(value.int);
  if ("float" in value) return value.float;
  if ("bytes" in value) return fromBase64(value.bytes);
  return Object.fromEntries(value.map.map((entry) => entry.map(fromTyped)));
}

function toTyped(value) {
  if (typeof value === "bigint" || Number.isSafeInteger(value)) return { int: `${value}` };
  if (typeof value === "number") return { float: value };
  if (value === null || typeof value !== "object") return value;
  if (Array.isArray(value)) return value.map(toTyped);
  if (value instanceof Uint8Array) return { bytes: toBase64(value) };
  if (value instanceof Date) return value.toISOString();
  return { map: Object.entries(value).map((entry) => entry.map(toTyped)) };
}

const table = (typed) => typed && mapEntries(typed, (key, value) => [key, fromTyped(value)]);

const options = ({ args, client: _client, name: _name, type: _type, ...rest }) => ({
  ...mapEntries(rest, (key, value) => [camel(key), value]),
  args: table(args),
});

const present = ({ exchange, key, body, redelivered, properties, headers }) => ({
  exchange,
  key,
  redelivered,
  body: toBase64(body),
  props: mapEntries(properties, (name, value) => [snake(name), value]),
  headers: mapEntries(headers, (name, value) => [name, toTyped(value)]),
});

function publish(client, { exchange, key, body, props, headers, ...flags }, confirm) {
  const properties = props && mapEntries(props, (name, value) => [camel(name), value]);
  return client.publish(exchange, key, fromBase64(body), {
    ...flags,
    confirm,
    properties,
    headers: table(headers),
  });
}

function assertSent(sent) {
  if (!sent) throw new Error("the delivery is settled, or its connection has ended");
}

export const firemq = (connect, readTls) => (driver) => ({
  "fire.connect": (args) =>
    driver.connect(args, (shared) =>
      connect(args.url, {
        ...shared,
        heartbeatSeconds: args.heartbeat_s,
        tls: args.tls && readTls(args.tls),
      }),
    ),
  "fire.declare_exchange": (args, client) =>
    client.declareExchange(args.name, args.type, options(args)),
  "fire.check_exchange": ({ name }, client) => client.checkExchange(name),
  "fire.delete_exchange": (args, client) => client.deleteExchange(args.name, options(args)),
  "fire.declare_queue": (args, client) => client.declareQueue(args.name, options(args)),
  "fire.check_queue": ({ name }, client) => client.checkQueue(name),
  "fire.delete_queue": async (args, client) => ({
    messages: await client.deleteQueue(args.name, options(args)),
  }),
  "fire.purge_queue": async ({ name }, client) => ({ messages: await client.purgeQueue(name) }),
  "fire.bind": (args, client) => client.bind(options(args)),
  "fire.unbind": (args, client) => client.unbind(options(args)),
  "fire.publish": ({ message, confirm }, client) => publish(client, message, confirm),
  "fire.publish_many": async ({ messages }, client) =>
    results(await Promise.allSettled(messages.map((message) => publish(client, message)))),
  "fire.get": async ({ queue }, client) => {
    const delivery = await client.get(queue);
    return delivery
      ? { ...present(delivery), delivery: driver.register(delivery) }
      : { empty: true };
  },
  "fire.subscribe": async ({ sub, queue, prefetch }, client) => {
    driver.handles.set(sub, { subscription: await client.subscribe(queue, { prefetch }), present });
  },
  "fire.ack": ({ delivery }) => assertSent(driver.handles.get(delivery).ack()),
  "fire.nack": ({ delivery, requeue = false }) =>
    assertSent(driver.handles.get(delivery).nack({ requeue })),
});
