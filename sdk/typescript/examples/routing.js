// A direct exchange routes by the exact key. A mandatory message fails if no queue receives it.

import { connect, UnroutableError } from "tanda-client/firemq";

const fire = await connect(process.env.TANDA_FIREMQ_URL);
const exchange = "example-logs";
await fire.declareExchange(exchange, "direct", { autoDelete: true });
const queue = await fire.temporaryQueue();
await fire.bind({ exchange, queue, key: "error" });

for (const key of ["info", "error"]) {
  try {
    await fire.publish(exchange, key, `a line of level ${key}`, { mandatory: true });
  } catch (error) {
    if (!(error instanceof UnroutableError)) throw error;
    console.log(`no queue is bound to ${key}`);
  }
}
const line = await fire.get(queue, { autoAck: true });
console.log(`received ${line.text()}`);

await fire.close();
