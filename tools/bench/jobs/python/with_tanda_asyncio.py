"""The SDK's asyncio jobs."""

import asyncio
from collections.abc import Iterator

import tanda

from job import QUEUE, Job, commands, exit_after_input, handle

jobs = tanda.AsyncJobs()


@jobs.define("job", queue=QUEUE)
async def run(_: tanda.AsyncJob, number: int, tenant: str, sent_us: int, padding: str) -> None:
    handle(Job(number=number, tenant=tenant, sent_us=sent_us, padding=padding))


def send(_address: str, _concurrency: int) -> None:
    sent = 0

    async def sender(own: Iterator[Job]) -> None:
        nonlocal sent
        for job in own:
            await run.options(tenant=job["tenant"], idempotency_key=job["number"]).send(**job)
            sent += 1

    async def main() -> None:
        lines = commands()
        async with jobs:
            while senders := await asyncio.to_thread(lambda: next(lines, None)):
                await asyncio.gather(*map(sender, senders))
                print(sent, flush=True)

    asyncio.run(main())


def work(_address: str, concurrency: int) -> None:
    async def main() -> None:
        async with jobs.start(concurrency=concurrency, timeout=60):
            await asyncio.to_thread(exit_after_input)

    asyncio.run(main())
