"""An asyncio worker: three tenants share a queue fairly, and one of them reaches a rate limit."""

import asyncio
import os

from tanda import fila
from tanda.management import AsyncManagement

JOBS = 6
# A failed job is retried for over an hour.
RETRIES = {"max-attempts": 20, "retry-max-ms": 600_000, "retry-jitter": 20}

# The broker delivers at most 10 jobs a second for each tenant, over all workers.
THROTTLE = fila.Throttle("reports", [fila.Limit(10, per=1)], key=[fila.KeyPart("fairness_key")])

rate_limited = {"tenant-0"}


async def post_report(tenant: str) -> tuple[int, dict[str, str]]:
    """Simulate an HTTP request. The first one for a rate-limited tenant gets a 429."""
    if tenant in rate_limited:
        rate_limited.remove(tenant)
        return 429, {"Retry-After": "1"}
    return 200, {}


async def main() -> None:
    done: asyncio.Queue[str] = asyncio.Queue()

    async def handle(delivery: fila.AsyncDelivery) -> None:
        status, headers = await post_report(delivery.fairness_key)
        if status == 429:
            # The tenant's jobs wait without using an attempt, and the other tenants continue.
            wait = headers.get("Retry-After", "")
            await delivery.cool_down(int(wait) if wait.isdecimal() else 30, "HTTP 429")
            return
        done.put_nowait(f"{delivery.fairness_key}: {delivery.text()}, attempt {delivery.attempt}")

    management = AsyncManagement(os.environ.get("TANDA_HTTP_URL", "http://127.0.0.1:15672"))
    await management.ensure_queue("python.reports", RETRIES)

    async with fila.AsyncClient(os.environ.get("TANDA_ADDR", "127.0.0.1:5555")) as client:
        messages = [
            fila.Message("python.reports", f"report {n}", fairness_key=f"tenant-{n % 3}")
            for n in range(JOBS)
        ]
        await asyncio.gather(*map(client.producer.send, messages))  # One request carries them all.

        await client.consumer.work("python.reports", handle, concurrency=4, throttles=[THROTTLE])
        for _ in range(JOBS):
            print(await done.get())


if __name__ == "__main__":
    asyncio.run(main())
