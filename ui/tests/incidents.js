// Clients that get a queue into trouble, and record what they process.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "amqplib";

/** @typedef {import("./broker.js").Broker} Broker */
/** @typedef {import("amqplib").ConsumeMessage} Delivery */

export const MARKUP = '<img src=x onerror="alert(1)">';
/** The jobs of each tenant in `slowTenant`. */
export const JOBS = 2000;
export const SLOW_TENANT = `a/b?c ${MARKUP}`;
export const HUNG_CLIENT = `mailer ${MARKUP}`;

/** An AMQP connection of the user `app` to one queue. */
export class Client {
  /** @type {string[]} The payloads that the client acknowledged. */
  done = [];
  /** @type {Delivery[]} The deliveries that the client has not settled. */
  held = [];

  /** @param {import("amqplib").ConfirmChannel} channel @param {string} queue */
  constructor(channel, queue) {
    this.channel = channel;
    this.queue = queue;
  }

  /** @param {Broker} node @param {string} queue */
  static async open(node, queue, name = `${queue} worker`) {
    const connection = await connect(`amqp://app:secret@${node.addresses.amqp}`, {
      clientProperties: { connection_name: name },
    });
    // The tests close connections and stop nodes.
    connection.on("error", () => {});
    return new Client(await connection.createConfirmChannel(), queue);
  }

  /** @param {string[]} payloads @param {Record<string, string>} headers */
  publish(payloads, headers = {}) {
    for (const it of payloads) this.channel.sendToQueue(this.queue, Buffer.from(it), { headers });
    return this.channel.waitForConfirms();
  }

  /** @param {number} prefetch @param {(payload: string) => "ack" | "fail" | "hold"} handle */
  async consume(prefetch, handle) {
    await this.channel.prefetch(prefetch);
    await this.channel.consume(this.queue, (delivery) => {
      if (!delivery) return;
      const outcome = handle(String(delivery.content));
      if (outcome === "ack") this.ack(delivery);
      else if (outcome === "fail") this.channel.reject(delivery);
      else this.held.push(delivery);
    });
    return this;
  }

  /** @param {Delivery} delivery */
  ack(delivery) {
    this.channel.ack(delivery);
    this.done.push(String(delivery.content));
  }

  /** Acknowledges the held deliveries with this payload. @param {string} payload */
  finish(payload) {
    for (const it of this.held.splice(0)) {
      if (String(it.content) === payload) this.ack(it);
      else this.held.push(it);
    }
  }
}

/** @param {Broker} node @param {string[]} args */
export async function run(node, ...args) {
  assert.deepEqual(await once(node.spawn(...args), "exit"), [0, null]);
}

/** One tenant occupies four or five of five workers. @param {Broker} node */
export async function slowTenant(node) {
  await node.api("PUT", "/api/queues/%2F/renders", { durable: true });
  const client = await Client.open(node, "renders");
  await client.publish(Array(JOBS).fill("slow"), { "x-fairness-key": SLOW_TENANT });
  await client.publish(Array(JOBS).fill("fast"), { "x-fairness-key": "globex" });
  await client.consume(5, () => "hold");
  const timer = setInterval(() => {
    // A slow job ends only while slow jobs occupy all workers, so the share never depends on timing.
    client.finish("fast");
    const oldest = client.held.length === 5 && client.held.shift();
    if (oldest) client.ack(oldest);
  }, 200);
  client.channel.on("close", () => clearInterval(timer));
  const close = () => {
    // An acknowledgement would throw while the channel closes.
    clearInterval(timer);
    return client.channel.close();
  };
  return Object.assign(client, { close });
}

/** @param {Broker} node */
export async function poisonMessage(node) {
  await node.api("PUT", "/api/queues/%2F/ledger", { durable: true });
  await node.api("PATCH", "/api/tanda/queues/ledger/settings", {
    "ordering-key": ["header:account"],
    "retry-backoff": "fixed",
    "retry-initial-ms": 3_600_000,
    "retry-max-ms": 3_600_000,
  });
  const client = await Client.open(node, "ledger");
  await client.publish([MARKUP, "second", "third"], { account: "7" });
  return client.consume(5, (payload) => (payload === MARKUP ? "fail" : "ack"));
}

/** Returns a standby consumer, which takes over when the hung one ends. @param {Broker} node */
export async function hungConsumer(node) {
  const settings = { durable: true, arguments: { "x-single-active-consumer": true } };
  await node.api("PUT", "/api/queues/%2F/emails", settings);
  const hung = await Client.open(node, "emails", HUNG_CLIENT);
  await hung.publish(["1", "2", "3"]);
  await hung.consume(2, () => "hold");
  return (await Client.open(node, "emails")).consume(2, () => "ack");
}

/** @param {Broker} node */
export async function forgottenPause(node) {
  await node.api("PUT", "/api/queues/%2F/exports", { durable: true });
  await node.api("PUT", "/api/queues/%2F/exports/pause", {});
  const client = await Client.open(node, "exports");
  await client.publish(["1", "2"]);
  return client.consume(2, () => "ack");
}

/** Returns a consumer for redriven messages. AMQP has no field for an error, so the CLI fails them.
 * @param {Broker} node */
export async function deadLetters(node) {
  await run(node, "queue", "create", "hooks", "--max-attempts", "1");
  const client = await Client.open(node, "hooks");
  await client.publish(["fail", "crash", "fail", "crash", "fail"]);
  const fail = 'read -r job; [ "$job" = crash ] && kill -9 $$; exit 1';
  await once(node.spawn("consume", "hooks", "--count", "5", "--exec", fail), "exit");
  return client.consume(5, () => "ack");
}
