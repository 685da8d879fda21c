// A topic exchange matches keys to patterns: `*` is one word, and `#` is any number of words.

import { connect } from "tanda-client/firemq";

const fire = await connect(process.env.TANDA_FIREMQ_URL);
const exchange = "example-events";
await fire.declareExchange(exchange, "topic", { autoDelete: true });
const queue = await fire.temporaryQueue();
await fire.bind({ exchange, queue, key: "order.*.paid" });
await fire.bind({ exchange, queue, key: "audit.#" });

for (const key of ["order.eu.paid", "order.eu.sent", "audit.login.failed"]) {
  await fire.publish(exchange, key, "");
}
for await (const event of await fire.subscribe(queue, { autoAck: true })) {
  console.log(`matched ${event.key}`);
  if (event.key.startsWith("audit")) break;
}

await fire.close();
