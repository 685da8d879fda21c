import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { dialSocket } from "../dist/esm/core/socket.js";
import { Broker } from "./fila-broker.js";
import { pauseClock } from "./support.js";

async function connect(t, resumes, options) {
  const advance = pauseClock(t);
  const broker = Object.assign(new Broker(), { resumes });
  const client = await broker.connect(t, options);
  const send = (payload) =>
    client.producer.send({ queue: "q", payload }).then(
      () => "sent",
      (error) => (error.outcomeUnknown ? "in doubt" : "failed"),
    );
  const stored = () => broker.enqueued.map((it) => Buffer.from(it.payload)).join("");
  return { advance, broker, client, send, stored };
}

test("a reply may follow Disconnect, and a new send uses a new connection at once", async (t) => {
  const { advance, broker, send, stored } = await connect(t, false, { reconnect: {} });
  broker.withheld = [];
  const first = send("a");
  await advance();
  const [reply] = broker.withheld;
  broker.withheld = undefined;
  broker.disconnect();
  const second = send("b");
  await advance();
  assert.deepEqual([broker.dials, stored()], [2, "ab"]);
  reply();
  assert.deepEqual([await first, await second], ["sent", "sent"]);
});

for (const [resumes, expected] of [
  [true, ["sent", "a"]],
  [false, ["in doubt", ""]],
]) {
  for (const closes of [true, false]) {
    const title = `an unanswered send is ${expected[0]} if the socket ${closes ? "closes" : "hangs"}`;
    test(title, async (t) => {
      const { advance, broker, send, stored } = await connect(t, resumes);
      broker.isDeaf = true;
      const sent = send("a");
      await advance();
      broker.isDeaf = false;
      const close = broker.disconnect();
      if (closes) close();
      await advance(closes ? 1 : 5000);
      assert.deepEqual([await sent, stored()], expected);
    });
  }
}

test("close waits for a reply that follows Disconnect", async (t) => {
  const { advance, broker, client, send } = await connect(t, false);
  broker.withheld = [];
  const sent = send("a");
  await advance();
  broker.isUp = false;
  broker.disconnect();
  const closed = client.close();
  await advance();
  broker.withheld[0]();
  await closed;
  assert.equal(await sent, "sent");
});

test("a client that does not reconnect still gets a reply that follows Disconnect", async (t) => {
  const { advance, broker, send } = await connect(t, false, { reconnect: false });
  broker.withheld = [];
  const sent = send("a");
  await advance();
  broker.disconnect();
  await advance();
  broker.withheld[0]();
  assert.equal(await sent, "sent");
});

test("a send outlasts a restart that takes nearly all of waitMs", async (t) => {
  t.mock.method(Math, "random", () => 0);
  const { advance, broker, send } = await connect(t, true, { reconnect: {} });
  broker.isUp = false;
  broker.disconnect();
  const sent = send("a");
  await advance(...Array(95).fill(100));
  broker.isUp = true;
  await advance(...Array(5).fill(100));
  assert.equal(await sent, "sent");
});

test("a broker that keeps disconnecting gets a delay", async (t) => {
  const { advance, broker } = await connect(t, true);
  for (const _ of [1, 2]) {
    broker.disconnect();
    await advance();
  }
  assert.equal(broker.dials, 2);
});

const skip = process.platform !== "linux" && "other systems discard received bytes at a reset";

test("a failed write keeps the bytes that have arrived", { skip }, async (t) => {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const [opened, ended] = [Promise.withResolvers(), Promise.withResolvers()];
  let received = "";
  const receiveBytes = (chunk) => {
    received += Buffer.from(chunk);
  };
  const options = { host: "127.0.0.1", port: server.address().port, tcpKeepaliveMs: 0 };
  const dial = dialSocket({ ip: options.host }, options);
  const transport = dial({ receiveBytes, destroy: ended.resolve }, opened.resolve);
  const [[peer]] = await Promise.all([once(server, "connection"), opened.promise]);
  peer.write("reply");
  peer.resetAndDestroy();
  transport.write(Uint8Array.of(1));
  await ended.promise;
  assert.equal(received, "reply");
});
