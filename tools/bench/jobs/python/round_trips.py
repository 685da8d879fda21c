"""The Python programs of ../handles.py."""

import asyncio
import os
import sys
import threading
import time
import warnings
from concurrent.futures import ThreadPoolExecutor

import celery
import tanda

from job import QUEUE, exit_after_input

TEXT = "x" * 1022
PHASES_S = (1, 3)


async def with_tanda(role: str, concurrency: int) -> None:
    jobs = tanda.AsyncJobs()

    @jobs.define("answer", queue=QUEUE)
    async def answer(_: tanda.AsyncJob) -> str:
        return TEXT

    async def ask_until(end_s: float, tenant: str) -> int:
        count = 0
        while time.monotonic() < end_s:
            sent = await answer.options(tenant=tenant, track=True).send()
            assert await jobs.result(str(sent.handle), answer, timeout=60) == TEXT
            count += 1
        return count

    async with jobs:
        if role == "answer":
            async with jobs.start(concurrency=concurrency):
                await asyncio.to_thread(exit_after_input)
        for seconds in PHASES_S:
            start_s = time.monotonic()
            callers = (ask_until(start_s + seconds, f"t{it}") for it in range(concurrency))
            print(sum(await asyncio.gather(*callers)) / (time.monotonic() - start_s))


def answer() -> str:
    return TEXT


def with_celery(role: str, address: str, concurrency: int) -> None:
    app = celery.Celery(broker=f"redis://{address}", backend=f"redis://{address}")
    app.conf.update(broker_pool_limit=concurrency, task_acks_late=True)
    task = app.task(answer, name="answer", lazy=False)

    def ask_until(end_s: float) -> int:
        count = 0
        while time.monotonic() < end_s:
            assert task.delay().get(timeout=60) == TEXT
            count += 1
        return count

    if role == "answer":
        warnings.filterwarnings("ignore", "(?s).*superuser privileges")
        threading.Thread(target=exit_after_input, daemon=True).start()
        pool = {10: "prefork", 100: "threads"}[concurrency]
        options = [f"--pool={pool}", f"--concurrency={concurrency}", "--loglevel=ERROR"]
        options += ["--without-gossip", "--without-mingle", "--without-heartbeat"]
        app.worker_main(["--quiet", "worker", *options])
    with ThreadPoolExecutor(concurrency) as threads:
        for seconds in PHASES_S:
            start_s = time.monotonic()
            count = sum(threads.map(ask_until, [start_s + seconds] * concurrency))
            print(count / (time.monotonic() - start_s), flush=True)
    # Celery's results unsubscribe in their finalizers, which can block.
    os._exit(0)


if __name__ == "__main__":
    library, role, address, concurrency = sys.argv[1:]
    if library == "tanda":
        asyncio.run(with_tanda(role, int(concurrency)))
    else:
        with_celery(role, address, int(concurrency))
