"""The threads of a blocking worker: their number, their contexts, and handlers that hang."""

import asyncio
import contextvars
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from peer import TIMEOUT, until
from queue_peer import queue_peer

import tanda
from tanda import fila
from tanda.fila import _job, _threads
from tanda.fila._wire import Op


def test_each_handler_has_a_fresh_context() -> None:
    tenant, seen = contextvars.ContextVar("tenant", default=None), []

    def handle(_: object) -> None:
        seen.append(tenant.get())
        tenant.set("acme")

    with queue_peer(jobs=2) as peer, fila.Client(peer.address) as client:
        client.consumer.work("jobs", handle)
        until(lambda: len(seen) == 2)
    assert seen == [None, None]


def test_an_asyncio_handler_inherits_the_context_of_its_workers_creator() -> None:
    name, seen = contextvars.ContextVar("name", default="connect"), []

    async def handle(_: object) -> None:
        seen.append(name.get())
        name.set("handler")

    async def main() -> None:
        async with fila.AsyncClient(peer.address) as client:
            name.set("work")
            await client.consumer.work("jobs", handle)
            await asyncio.to_thread(until, lambda: len(seen) == 3)

    with queue_peer(jobs=3) as peer:
        asyncio.run(main())
    assert seen == ["work"] * 3


# The second worker's handler reaches its time limit only after the first worker has failed.
HANGING = """
import sys, threading
from tanda import fila
from tanda.fila import _job

_job.HUNG_AFTER = 0.05
started = threading.Semaphore(0)

def hang(_):
    started.release()
    threading.Event().wait()

client = fila.Client(sys.argv[1])
second = client.consumer.work("jobs", hang, timeout=0.5)
started.acquire()
first = client.consumer.work("jobs", hang, concurrency=2, timeout=0.01)
try:
    fila.run_workers(first, second, grace=0)
finally:
    if sys.argv[2] == "close":
        client.close()
"""


@pytest.mark.parametrize("ending", ["close", "exit"])
def test_a_process_exits_if_all_threads_of_a_worker_hang(ending: str) -> None:
    with queue_peer(jobs=3) as peer:
        command = [sys.executable, "-c", HANGING, peer.address, ending]
        folder = Path(tanda.__file__).parents[1]
        ended = subprocess.run(
            command, cwd=folder, timeout=TIMEOUT, capture_output=True, text=True, check=False
        )
    assert ended.returncode == 1
    assert "TandaError: each of the worker's threads" in ended.stderr


def test_a_worker_with_a_free_thread_continues(monkeypatch: pytest.MonkeyPatch) -> None:
    """The two handlers hang one after the other, so one thread is always free."""
    monkeypatch.setattr(_job, "HUNG_AFTER", 0)
    release = threading.Semaphore(0)
    with queue_peer() as peer, fila.Client(peer.address) as client:
        worker = client.consumer.work(
            "jobs", lambda _: release.acquire(timeout=TIMEOUT), concurrency=2, timeout=0.5
        )
        for number in range(2):
            peer.deliver(number)
            until(lambda: worker._inner._hung)
            release.release()
            until(lambda: not worker._inner._jobs)
    worker.wait()


def handler_threads() -> int:
    return sum(it.name.startswith("tanda-worker") for it in threading.enumerate())


def test_threads_follow_the_running_jobs_and_not_the_queues(known_settings, monkeypatch) -> None:
    """The surplus threads also end while jobs keep arriving, in one queue after another."""

    def run_one() -> bool:
        acks = len(peer.of(Op.ACK))
        peer.deliver_named(acks % queues, "brief")
        until(lambda: len(peer.of(Op.ACK)) > acks)
        return handler_threads() <= 3

    monkeypatch.setattr(_threads, "IDLE_TIMEOUT", 0.5, raising=False)
    queues, burst = 100, threading.Barrier(40)
    with queue_peer() as peer, tanda.Jobs(addresses=peer.address) as jobs:
        for queue in range(queues):
            jobs.define("brief", queue=f"q{queue}")(lambda job: None)
            jobs.define("burst", queue=f"q{queue}")(lambda job: burst.wait(TIMEOUT))
        jobs.start()
        until(lambda: len(peer.consumers) == queues)
        assert handler_threads() == 1
        for number in range(burst.parties):
            peer.deliver_named(number % 5, "burst")
        until(lambda: len(peer.of(Op.ACK)) == burst.parties)
        until(run_one)


def test_a_job_waits_if_no_thread_can_start(monkeypatch, caplog) -> None:
    def refuse(_: object) -> None:
        raise RuntimeError("can't start new thread")

    release = threading.Event()
    with queue_peer() as peer, fila.Client(peer.address) as client:
        client.consumer.work("jobs", lambda _: release.wait(TIMEOUT), concurrency=3)
        monkeypatch.setattr(threading.Thread, "start", refuse)
        for number in range(3):
            peer.deliver(number)
        until(lambda: "jobs wait for a thread" in caplog.text)
        release.set()
        until(lambda: len(peer.of(Op.ACK)) == 3)
