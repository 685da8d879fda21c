"""Measures tracked jobs: round trips beside the peers, notices, idle watches and stored results.

A program's arguments are `LIBRARY ask|answer ADDRESS CONCURRENCY`. `answer` runs a worker whose
jobs return 1 KiB. `ask` prints the round trips in a second, of a warm-up and then of the run.
"""

import argparse
import asyncio
import os
import random
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import tanda

from processes import cpu_seconds, running
from servers import INSTALLED, Endpoint, Redis, Tanda
from systems import HERE

PYTHON = [sys.executable, str(HERE / "python/round_trips.py")]
NODE = ["node", str(INSTALLED / "round-trips.mjs")]
SYSTEMS: dict[str, tuple[list[str], Tanda | Redis]] = {
    "Tanda, TypeScript": ([*NODE, "tanda"], Tanda(syncs=True)),
    "BullMQ": ([*NODE, "bullmq"], Redis("always", ())),
    "Tanda, Python": ([*PYTHON, "tanda"], Tanda(syncs=True)),
    "Celery": ([*PYTHON, "celery"], Redis("always", ())),
}
SAMPLES = 100
WATCHES = 10_000
IDLE_S = 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parts = {"notices": notices, "watches": idle_watches, "results": stored_results}
    parser.add_argument("--only", nargs="+", choices=["trips", *parts], default=["trips", *parts])
    only = parser.parse_args().only
    if "trips" in only:
        round_trips()
    for part in filter(None, map(parts.get, only)):
        with started(Tanda(syncs=True)) as server:
            asyncio.run(part(tanda.AsyncJobs(server.env["TANDA_URL"]), server))


@contextmanager
def started(server: Tanda | Redis) -> Iterator[Endpoint]:
    with TemporaryDirectory(dir=INSTALLED) as directory, server.start(Path(directory)) as it:
        yield it


def round_trips() -> None:
    for concurrency in 10, 100:
        runs = [{name: run(name, concurrency) for name in SYSTEMS} for _ in range(3)]
        for name in SYSTEMS:
            median = statistics.median(it[name] for it in runs)
            print(f"{name}, concurrency {concurrency}: {median:,.0f} round trips a second")


def run(name: str, concurrency: int) -> float:
    program, kind = SYSTEMS[name]
    with started(kind) as server:
        arguments = [server.address, str(concurrency)]
        env = os.environ | server.env
        with running([*program, "answer", *arguments], stdin=subprocess.PIPE, env=env):
            rates = subprocess.check_output([*program, "ask", *arguments], env=env, timeout=120)
            return float(rates.split()[-1])


async def notices(jobs: tanda.AsyncJobs, _: Endpoint) -> None:
    cancelled = asyncio.Queue[float]()

    @jobs.define("hold", queue="jobs")
    async def hold(job: tanda.AsyncJob) -> None:
        try:
            await asyncio.sleep(0.02)
            job.progress(time.monotonic())
            await asyncio.Event().wait()
        finally:
            cancelled.put_nowait(time.monotonic())

    delays: dict[str, list[float]] = {"progress": [], "a forced cancellation": []}
    async with jobs, jobs.start():
        for _sample in range(SAMPLES):
            handle = str((await hold.options(track=True).send()).handle)
            async for report in jobs.watch(handle):
                if isinstance(report.progress, float):
                    delays["progress"].append((start_s := time.monotonic()) - report.progress)
                    await jobs.cancel(handle, force=True)
                    delays["a forced cancellation"].append(await cancelled.get() - start_s)
    for name, samples in delays.items():
        print(f"{name} reaches its receiver in {statistics.median(samples) * 1000:.1f} ms")


async def idle_watches(jobs: tanda.AsyncJobs, server: Endpoint) -> None:
    @jobs.define("idle", queue="jobs")
    async def idle(_: tanda.AsyncJob) -> None: ...

    async with jobs:
        sends = (idle.options(track=True).send() for _ in range(WATCHES))
        watches = [jobs.watch(str(it.handle)) for it in await asyncio.gather(*sends)]
        await asyncio.gather(*map(anext, watches))
        assert server.process
        start_s = cpu_seconds(server.process)
        await asyncio.sleep(IDLE_S)
        share = (cpu_seconds(server.process) - start_s) / IDLE_S
        print(f"with {WATCHES:,} idle watches, the broker uses {share:.2%} of a core")


async def stored_results(jobs: tanda.AsyncJobs, server: Endpoint) -> None:
    @jobs.define("answer", queue="jobs")
    async def answer(_: tanda.AsyncJob) -> str:
        return "x" * 1022

    async def send(number: int) -> str:
        options = answer.options(tenant=f"t{number % 1000}", idempotency_key=number, track=True)
        return str((await options.send()).handle)

    async def time_lookup(handle: str) -> float:
        start_s = time.monotonic()
        assert (await jobs.inspect(handle)).result
        return time.monotonic() - start_s

    handles: list[str] = []
    async with jobs, jobs.start(concurrency=500):
        for count in 100_000, 1_000_000:
            while len(handles) < count:
                handles += await asyncio.gather(
                    *map(send, range(len(handles), len(handles) + 1000))
                )
                await jobs.wait(handles[-1], 60)
            await asyncio.gather(*(jobs.wait(it, 60) for it in handles[-10_000:]))
            times = [await time_lookup(it) for it in random.sample(handles, 10 * SAMPLES)]
            print(
                f"with {count:,} results, the broker has {memory_mib(server):.0f} MiB,"
                f" and a lookup takes {statistics.median(times) * 1000:.2f} ms"
            )


def memory_mib(server: Endpoint) -> float:
    assert server.process
    status = Path(f"/proc/{server.process.pid}/status").read_text()
    return int(re.findall(r"RssAnon:\s+(\d+)", status)[0]) / 1024


if __name__ == "__main__":
    main()
