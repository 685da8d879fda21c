// Compares confirmed persistent messages per second with amqplib, on one connection each.

import { randomUUID } from "node:crypto";
import amqp from "amqplib";
import { connect } from "tanda-client";
import { connect as connectFire } from "tanda-client/firemq";

const IN_FLIGHT = 1000;
const ROUND_MS = 1500;
const ROUNDS = 3;
const payload = Buffer.alloc(100, "x");

// Each client opens a new durable queue, and returns its `send` and `close` functions.
const CLIENTS = {
  async amqplib(queue) {
    const connection = await amqp.connect(process.env.TANDA_AMQP_URL, { noDelay: true });
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue(queue, { durable: true });
    const options = { persistent: true };
    return {
      send: (done) => channel.sendToQueue(queue, payload, options, done),
      close: () => channel.deleteQueue(queue).then(() => connection.close()),
    };
  },
  async Fila(queue) {
    const client = await connect(process.env.TANDA_ADDR);
    await client.admin.createQueue(queue);
    return {
      send: (done) => client.producer.send({ queue, payload }).then(() => done(), done),
      close: () => client.admin.deleteQueue(queue).then(() => client.close()),
    };
  },
  async FireMQ(queue) {
    const client = await connectFire(process.env.TANDA_FIREMQ_URL);
    await client.declareQueue(queue);
    return {
      send: (done) => client.publish("", queue, payload).then(done, done),
      close: () => client.deleteQueue(queue).then(() => client.close()),
    };
  },
};

/** Keeps IN_FLIGHT messages unconfirmed for `ms`, and resolves with the number of confirms. */
function load(send, ms) {
  return new Promise((resolve, reject) => {
    let confirmed = 0;
    let inFlight = IN_FLIGHT;
    let sending = true;
    setTimeout(() => {
      sending = false;
    }, ms);
    const done = (error) => {
      if (error) return reject(error);
      confirmed++;
      if (sending) send(done);
      else if (--inFlight === 0) resolve(confirmed);
    };
    for (let i = 0; i < IN_FLIGHT; i++) send(done);
  });
}

async function measure(open, ms) {
  const { send, close } = await open(`bench-${randomUUID().slice(0, 8)}`);
  const started = performance.now();
  const before = process.cpuUsage();
  const confirmed = await load(send, ms);
  const { user, system } = process.cpuUsage(before);
  const rate = (1000 * confirmed) / (performance.now() - started);
  await close();
  return { rate, cpu: (user + system) / confirmed };
}

const samples = Object.fromEntries(Object.keys(CLIENTS).map((name) => [name, []]));
for (const open of Object.values(CLIENTS)) await measure(open, ROUND_MS / 3);
for (let round = 0; round < ROUNDS; round++) {
  for (const [name, open] of Object.entries(CLIENTS))
    samples[name].push(await measure(open, ROUND_MS));
}

const median = (name, field) =>
  samples[name].map((sample) => sample[field]).sort((a, b) => a - b)[ROUNDS >> 1];
console.log(`${payload.length}-byte messages, ${IN_FLIGHT} in flight, medians of ${ROUNDS}`);
for (const name of Object.keys(CLIENTS)) {
  const rate = median(name, "rate");
  const cpu = median(name, "cpu");
  const ratio = (rate / median("amqplib", "rate")).toFixed(2);
  console.log(
    `${name.padEnd(8)} ${rate.toFixed(0).padStart(8)} msg/s  ${ratio}x  ${cpu.toFixed(2)} us of client CPU per message`,
  );
}
