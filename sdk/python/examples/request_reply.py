"""Request and reply with asyncio: the server answers to the queue that a request names."""

import asyncio
import os

from tanda import firemq

URL = os.environ.get("TANDA_FIREMQ_URL", "fire://127.0.0.1")


async def serve(client: firemq.AsyncClient, requests: firemq.AsyncSubscription) -> None:
    async for request in requests:
        with request.process():
            reply = firemq.Message.json(request.properties.reply_to or "", request.json() ** 2)
            reply.properties = firemq.Properties(correlation_id=request.properties.correlation_id)
            reply.mandatory = False  # The requester may have gone, together with its queue.
            await client.publish(reply)


async def main() -> None:
    async with firemq.AsyncClient(URL) as client, asyncio.TaskGroup() as tasks:
        await client.declare_queue("python.square")
        requests = await client.subscribe("python.square")
        tasks.create_task(serve(client, requests))

        async with await client.subscribe(await client.temporary_queue(), auto_ack=True) as replies:
            properties = firemq.Properties(reply_to=replies.queue, correlation_id="1")
            await client.publish(firemq.Message("python.square", "12", properties=properties))
            reply = await anext(replies)
            print(f"reply to request {reply.properties.correlation_id}: {reply.json()}")

        await requests.cancel()


if __name__ == "__main__":
    asyncio.run(main())
