"""The jobs of `test_worker_command.py`. Files in the current directory connect it to the test."""

import asyncio
import ctypes
import json
import logging
import logging.config
import mmap
import os
import resource
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import tanda

QUEUE = os.environ["QUEUE"]

jobs = tanda.Jobs()
async_jobs = tanda.AsyncJobs()
leaked: list[object] = []


def record(job: tanda.Job | tanda.AsyncJob, event: str, pid: int | None = None) -> None:
    line = {"event": event, "id": str(job.id), "attempt": job.attempt, "pid": pid or os.getpid()}
    with open("events", "a") as file:
        file.write(json.dumps(line) + "\n")


def act(job: tanda.Job | tanda.AsyncJob, action: str) -> None:
    print("the handler does:", action)
    record(job, action)
    if action == "sleep":
        time.sleep(3600)
    elif action == "hold the GIL":
        ctypes.PyDLL(None).sleep(3600)
    elif action == "crash":
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        ctypes.string_at(0)
    elif action == "exit":
        os._exit(0)
    elif action == "leak":
        leaked.append(b"x" * (200 << 20))
    elif action == "map a file":
        with open("mapped", "w+b") as file:
            file.truncate(200 << 20)
            leaked.append(mapped := mmap.mmap(file.fileno(), 0))
        assert not any(mapped[:: mmap.PAGESIZE])
    elif action == "fail":
        raise ValueError("the card was declined")
    elif action == "prompt":
        subprocess.run(["sh", "-c", "read answer < /dev/tty"], check=True)
    elif action == "run a loop":
        asyncio.run(asyncio.sleep(0))
    elif action == "start a program":
        record(job, "program", subprocess.Popen(["/bin/sleep", "3600"]).pid)


def handle(job: tanda.Job, action: str, gate: str = ".") -> None:
    record(job, "start")
    while not Path(gate).exists():
        if job.delivery.cancelled.wait(0.02):
            return
    act(job, action)


async def handle_async(job: tanda.AsyncJob, action: str, gate: str = ".") -> None:
    record(job, "start")
    while not Path(gate).exists():
        await asyncio.sleep(0.02)
    while action == "sleep":  # It ignores its cancellation, and does not block the event loop.
        try:
            await asyncio.sleep(3600)
        except asyncio.CancelledError:
            continue
    if action == "sleep on a thread":
        await asyncio.to_thread(act, job, "sleep")
    act(job, action)


def double(job: tanda.Job, number: int) -> int:
    job.progress(number)
    while not Path("open").exists():
        time.sleep(0.02)
    return 2 * number


def total(job: tanda.Job) -> int:
    assert job.batch
    return sum(job.batch.results(doubling))


def split(job: tanda.Job, count: int) -> tanda.Continuation[int]:
    return job.continue_with(map(doubling.message, range(count)), then=adding.message())


doubling = jobs.define("double", queue=QUEUE)(double)
adding = jobs.define("total", queue=QUEUE)(total)
jobs.define("split", queue=QUEUE)(split)


def on_worker_start() -> None:
    assert asyncio._get_running_loop() is None  # Django would refuse a query.
    with open("workers", "a") as file:
        print(os.getpid(), file=file)


class BrokenHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        assert asyncio._get_running_loop() is None
        raise OSError("the log's database is down")


for registry, handler in (jobs, handle), (async_jobs, handle_async):
    registry.define("plain", queue=QUEUE, backoff=(0.01, 0.01))(handler)
    registry.define("once", queue=QUEUE, attempts=1)(handler)
    registry.define("limited", queue=QUEUE, attempts=1, timeout=0.5)(handler)
    registry.on_worker_start(on_worker_start)

if Path("fail the import").exists():
    raise RuntimeError("the import has failed")
if Path("run at the import").exists():
    jobs.run()
if Path("break the log").exists():
    handlers = {"console": {"class": "logging.StreamHandler"}, "table": {"()": BrokenHandler}}
    root = {"handlers": list(handlers)}
    logging.config.dictConfig({"version": 1, "handlers": handlers, "root": root})
if Path("handle SIGHUP").exists():
    signal.signal(signal.SIGHUP, lambda *_: Path("reloaded").touch())
if Path("block the import").exists():
    Path("importing").touch()
    while True:
        with suppress(BaseException):
            time.sleep(3600)
