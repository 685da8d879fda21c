// A fanout exchange copies each message to all its queues.

import { connect } from "tanda-client/firemq";

const fire = await connect(process.env.TANDA_FIREMQ_URL);
const exchange = "example-news";
await fire.declareExchange(exchange, "fanout", { autoDelete: true });
const queues = [await fire.temporaryQueue(), await fire.temporaryQueue()];
for (const queue of queues) await fire.bind({ exchange, queue });

await fire.publish(exchange, "", "the shop opens at nine");
for (const queue of queues) {
  const news = await fire.get(queue, { autoAck: true });
  console.log(`${queue}: ${news.text()}`);
}

await fire.close();
