"""An asyncio worker: three tenants share a queue fairly, and a failed job is retried."""

import asyncio
import os

from tanda import fila

JOBS = 6


async def main() -> None:
    done: asyncio.Queue[str] = asyncio.Queue()

    async def handle(delivery: fila.AsyncDelivery) -> None:
        if delivery.text() == "report 0" and delivery.attempt == 1:
            await delivery.nack("the database is busy", retry_after=0.1)
            return
        done.put_nowait(f"{delivery.fairness_key}: {delivery.text()}, attempt {delivery.attempt}")

    async with fila.AsyncClient(os.environ.get("TANDA_ADDR", "127.0.0.1:5555")) as client:
        await client.admin.create_queue("python.reports", exist_ok=True)
        messages = [
            fila.Message("python.reports", f"report {n}", fairness_key=f"tenant-{n % 3}")
            for n in range(JOBS)
        ]
        await asyncio.gather(*map(client.producer.send, messages))  # One request carries them all.

        await client.consumer.work("python.reports", handle, concurrency=4)
        for _ in range(JOBS):
            print(await done.get())


asyncio.run(main())
