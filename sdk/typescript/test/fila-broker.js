// An in-memory broker with one queue, for the real client. It reads each write at once, like
// another process, and its replies wait for the next turn of the event loop.

import { randomUUID } from "node:crypto";
import { Reader, Writer } from "../dist/esm/core/bytes.js";
import { ConnectionError } from "../dist/esm/core/errors.js";
import { FilaClient } from "../dist/esm/fila/client.js";
import { Cluster } from "../dist/esm/fila/cluster.js";
import { string, struct } from "../dist/esm/fila/codec.js";
import { FilaConnection } from "../dist/esm/fila/connection.js";
import * as wire from "../dist/esm/fila/protocol.js";
import { hex, TIMEOUTS } from "./support.js";

const CALLS = { ...wire };
const HINTED_CONSUME = { ...wire.consume, reply: struct({ consumerId: string, leader: string }) };
const QUEUE_NOT_FOUND = 1;
const MESSAGE_NOT_FOUND = 2;
const NODE_NOT_READY = 16;
const HTTP_HINTS = 2 ** 30;
const RESUME = 2 ** 31;

export class Broker {
  /** The settlements, such as `ack a`. */
  settled = [];
  /** The operations of each write. */
  writes = [];
  enqueued = [];
  /** What followed the published fields of each request that had more, as hexadecimal text. */
  trailers = [];
  /** The IDs of the deliveries. */
  ids = [];
  /** The number of connection attempts. */
  dials = 0;
  isUp = true;
  /** Whether the next connection has the capability `TANDA_RESUME`. */
  resumes = false;
  /** While this is an array, it collects a function for each frame, which sends the frame. */
  withheld;
  /** Whether the broker ignores requests. */
  isDeaf = false;
  /** How far the broker's clock is ahead. The default hides the time that a test takes. */
  clockOffsetMs = 3_600_000;
  maxFrame = 2 ** 24;
  /** The headers of each delivery. */
  headers = {};
  /** The address of the queue's leader, if this node forwards the queue. */
  leader;
  #hasHints = false;
  #ready;
  #leases = new Map();
  #leaseMs;
  #connection;
  #consumer;

  constructor(payloads = [], leaseMs = 600_000) {
    this.#ready = [...payloads];
    this.#leaseMs = leaseMs;
  }

  /** Returns a client that is closed after the test `t`. */
  connect(t, given = {}) {
    return Broker.connectAny(t, { peer: this }, given);
  }

  /** Like `connect`, for brokers by their addresses. `dialed` collects the addresses in use. */
  static async connectAny(t, brokers, { isUpgraded, dialed = [], ...given }) {
    const options = { log: false, reconnect: { initialDelayMs: 1, maxDelayMs: 1 }, ...given };
    const network = {
      onlySeeds: isUpgraded,
      async lookup(address) {
        dialed.push(address);
        return ["ip"];
      },
      open: (attempt, signal) => brokers[attempt.address].#open(attempt, signal, isUpgraded),
    };
    const cluster = new Cluster(Object.keys(brokers), network, options);
    t.after(() => cluster.link.close());
    await cluster.link.start();
    return new FilaClient(cluster, options);
  }

  takeDown() {
    this.isUp = false;
    this.#connection.destroy(new ConnectionError("cut"));
    this.#consumer = undefined;
  }

  /** Announces a graceful stop. Returns a function that closes the socket. */
  disconnect() {
    const connection = this.#connection;
    connection.receiveFrame(Uint8Array.of(wire.Op.disconnect, 0, 0, 0, 0, 1));
    this.#consumer = undefined;
    return () => connection.destroy(new ConnectionError("closed"));
  }

  interrupt() {
    const error = { errno: NODE_NOT_READY, message: "", metadata: { resubscribe: "now" } };
    this.#send(wire.Op.error, this.#consumer.id, wire.error, error);
    this.#consumer = undefined;
  }

  /** Lets each lease that is not settled end `ms` from now. */
  resetLeases(ms) {
    for (const lease of this.#leases.values()) lease.endsAt &&= this.#now() + ms;
  }

  deleteQueue() {
    const error = { errno: 1, message: "deleted", metadata: {} };
    this.#send(wire.Op.error, this.#consumer.id, wire.error, error);
  }

  async #open(attempt, signal, isUpgraded) {
    this.dials++;
    if (!this.isUp) throw new ConnectionError("down");
    const dial = (_, onOpen) => {
      onOpen();
      return { buffered: 0, write: (frames) => this.#receive(Buffer.from(frames)), close() {} };
    };
    this.#connection = new FilaConnection(attempt, TIMEOUTS);
    await this.#connection.open(dial, { keepaliveMs: 0, isUpgraded }, signal);
    return this.#connection;
  }

  #receive(frames) {
    if (this.isDeaf) return;
    const names = [];
    for (let rest = frames; rest.length > 0; rest = rest.subarray(4 + rest.readUInt32BE())) {
      const body = new Reader(rest.subarray(10, 4 + rest.readUInt32BE()));
      names.push(this.#handle(rest[4], rest.readUInt32BE(6), body));
    }
    this.writes.push(names.join("+"));
    while (this.#consumer?.credit > 0 && this.#ready.length > 0) this.#deliver(this.#ready.shift());
  }

  #handle(op, id, body) {
    if (op === wire.Op.cancelConsume) {
      this.#consumer = undefined;
      return "cancel";
    }
    if (op === wire.Op.credit) {
      if (this.#consumer) this.#consumer.credit += wire.credit.read(body);
      return "credit";
    }
    const name = Object.keys(this.#calls).find((it) => CALLS[it].op === op);
    if (!name) return "other";
    const isHinted = name === "consume" && this.#hasHints && this.leader;
    const { request, reply, replyOp } = isHinted ? HINTED_CONSUME : CALLS[name];
    this.#send(replyOp, id, reply, this.#calls[name](request.read(body), id));
    if (body.remaining > 0) this.trailers.push(`${name} ${hex(body.bytes())}`);
    return name;
  }

  #calls = {
    handshake: ({ capabilities }) => {
      const offered = this.resumes ? capabilities : 0;
      this.#hasHints = (offered & HTTP_HINTS) !== 0;
      const accepted = (offered & (RESUME | HTTP_HINTS)) >>> 0;
      return { version: 1, maxFrame: this.maxFrame, capabilities: accepted };
    },
    ping: () => ({}),
    consume: ({ credit }, id) => {
      this.#consumer = { id, credit };
      return { leader: this.leader };
    },
    enqueue: (messages) => {
      this.enqueued.push(...messages);
      const errnoOf = ({ queue }) => (queue === "missing" ? QUEUE_NOT_FOUND : 0);
      return {
        results: messages.map((it) => ({ errno: errnoOf(it), id: randomUUID() })),
        hints: this.leader ? [{ queue: "q", leaderAddr: this.leader }] : [],
      };
    },
    ack: (items) => this.#forLeases(items, (lease) => this.#settle(lease, `ack ${lease.text}`)),
    nack: (items) =>
      this.#forLeases(items, (lease, { error }) =>
        this.#settle(lease, `nack ${lease.text}: ${error}`),
      ),
    extendLease: (items) =>
      this.#forLeases(items, (lease, { byMs }) => {
        lease.endsAt = this.#now() + byMs;
        return { leaseExpiresAt: lease.endsAt };
      }),
  };

  #forLeases(items, apply) {
    const results = items.map((item) => {
      const lease = this.#leases.get(item.id);
      return lease.endsAt > this.#now() ? apply(lease, item) : { errno: MESSAGE_NOT_FOUND };
    });
    return { results };
  }

  #settle(lease, line) {
    lease.endsAt = 0;
    this.settled.push(line);
    return {};
  }

  #deliver(text) {
    const [id, leasedAt] = [randomUUID(), this.#now()];
    this.ids.push(id);
    const leaseExpiresAt = leasedAt + this.#leaseMs;
    this.#leases.set(id, { text, endsAt: leaseExpiresAt });
    this.#consumer.credit--;
    const content = { id, queue: "q", headers: this.headers, payload: text };
    const message = { ...content, attempt: 1, leasedAt, leaseExpiresAt };
    this.#send(wire.Op.delivery, this.#consumer.id, wire.delivery, [message]);
  }

  #send(op, id, codec, value) {
    const output = new Writer();
    wire.writeFrames(output, this.maxFrame, op, id, wire.encode(codec, value));
    const connection = this.#connection;
    const send = () => connection.receiveBytes(output.take());
    if (this.withheld) this.withheld.push(send);
    else setImmediate(send);
  }

  #now() {
    return Math.floor(performance.timeOrigin + performance.now()) + this.clockOffsetMs;
  }
}
