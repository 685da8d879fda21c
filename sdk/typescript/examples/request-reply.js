// A server answers each request on the queue that `replyTo` names.

import { connect } from "tanda-client/firemq";

const server = await connect(process.env.TANDA_FIREMQ_URL);
await server.declareQueue("example-squares", { durable: false, autoDelete: true });
const serving = serve(await server.subscribe("example-squares"));

async function serve(requests) {
  for await (const request of requests) {
    const { replyTo, correlationId } = request.properties;
    // The requester may have gone, together with its queue.
    const options = { properties: { correlationId }, mandatory: false };
    await server.publishJson("", replyTo, request.json() ** 2, options);
    request.ack();
  }
}

const client = await connect(process.env.TANDA_FIREMQ_URL);
const properties = { replyTo: await client.temporaryQueue(), correlationId: crypto.randomUUID() };
await client.publishJson("", "example-squares", 12, { properties });
for await (const reply of await client.subscribe(properties.replyTo, { autoAck: true })) {
  if (reply.properties.correlationId !== properties.correlationId) continue;
  console.log(`12 squared is ${reply.json()}`);
  break;
}

await client.close();
await server.close();
await serving;
