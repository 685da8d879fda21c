"""The SDK's asyncio Fila client, without named jobs."""

import asyncio
from collections.abc import Iterator

from tanda import fila

from job import QUEUE, Job, commands, exit_after_input, handle
from with_tanda_threads_plain import message


def send(address: str, _concurrency: int) -> None:
    sent = 0

    async def sender(client: fila.AsyncClient, jobs: Iterator[Job]) -> None:
        nonlocal sent
        for job in jobs:
            await client.producer.send(message(job))
            sent += 1

    async def run() -> None:
        lines = commands()
        async with fila.AsyncClient(address) as client:
            while senders := await asyncio.to_thread(lambda: next(lines, None)):
                await asyncio.gather(*(sender(client, jobs) for jobs in senders))
                print(sent, flush=True)

    asyncio.run(run())


def work(address: str, concurrency: int) -> None:
    async def handler(delivery: fila.AsyncDelivery) -> None:
        handle(delivery.json())

    async def run() -> None:
        async with fila.AsyncClient(address) as client:
            await client.consumer.work(QUEUE, handler, concurrency=concurrency, timeout=60)
            await asyncio.to_thread(exit_after_input)

    asyncio.run(run())
