// A durable queue holds tasks until a consumer acks them.

import { connect } from "tanda-client/firemq";

const fire = await connect(process.env.TANDA_FIREMQ_URL);
await fire.declareQueue("example-tasks");
await Promise.all([1, 2, 3].map((n) => fire.publishJson("", "example-tasks", { n })));

for await (const task of await fire.subscribe("example-tasks", { prefetch: 1 })) {
  const { n } = task.json();
  console.log(`task ${n} is done`);
  task.ack();
  if (n === 3) break;
}

await fire.deleteQueue("example-tasks");
await fire.close();
