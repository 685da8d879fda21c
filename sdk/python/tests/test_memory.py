"""What the SDK keeps in memory, such as the local variables of a failed handler."""

import asyncio
import gc
import json
import logging
import sys
import traceback
import tracemalloc
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from peer import TIMEOUT, until
from queue_peer import queue_peer

import tanda
from tanda import fila
from tanda.fila._wire import Op
from tanda.management import _job_batches
from tanda.management._http import Http


class Download:
    """Stands for a large local variable."""


alive: weakref.WeakSet[Download] = weakref.WeakSet()


@pytest.fixture(autouse=True)
def no_cycle_collector() -> Iterator[None]:
    alive.clear()
    gc.disable()
    yield
    gc.enable()


def fail() -> None:
    alive.add(download := Download())
    sys._getframe().f_locals  # noqa: B018 - An error reporter does this, which can copy them.
    raise OSError(id(download))


def caught() -> Exception:
    try:
        fail()
    except OSError as error:
        kept = error  # The frame and the error now refer to each other.
    return kept


def with_cause() -> None:
    raise ValueError from caught()


def with_context() -> None:
    try:
        raise caught()
    except OSError:
        raise ValueError from None


def with_members() -> None:
    raise ExceptionGroup("all", [caught(), ExceptionGroup("some", [caught()])])


def run_async_worker(handler: Any, **options: Any) -> None:
    async def main() -> None:
        async with fila.AsyncClient(peer.address) as client:
            await client.consumer.work("jobs", handler, **options)
            await asyncio.to_thread(until, lambda: peer.of(Op.NACK) and not alive)

    with queue_peer(jobs=1) as peer:
        asyncio.run(main())


@pytest.mark.parametrize("work", [fail, with_cause, with_context, with_members])
def test_a_failed_handler_frees_its_variables(work: Callable[[], None]) -> None:
    async def handle(_: object) -> None:
        work()

    run_async_worker(handle)
    with queue_peer(jobs=1) as peer, fila.Client(peer.address) as client:
        client.consumer.work("jobs", lambda _: work())
        until(lambda: peer.of(Op.NACK) and not alive)


def test_a_cancelled_handler_frees_its_variables() -> None:
    async def handle(_: object) -> None:
        alive.add(_download := Download())
        await asyncio.Event().wait()

    def handle_blocking(delivery: fila.Delivery) -> None:
        error = caught()
        delivery.cancelled.wait(TIMEOUT)
        raise error

    run_async_worker(handle, timeout=0.01)
    with queue_peer(jobs=1) as peer, fila.Client(peer.address) as client:
        worker = client.consumer.work("jobs", handle_blocking)
        until(lambda: alive)
        worker.stop(0)
        until(lambda: not alive)


def test_a_logging_handler_sees_the_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    class Reporter(logging.Handler):
        def emit(self, record: Any) -> None:
            *_, (frame, _) = traceback.walk_tb(record.exc_info[2])
            names.extend(frame.f_locals)

    names: list[str] = []
    monkeypatch.setattr(logging.getLogger("tanda"), "handlers", [Reporter()])
    run_async_worker(lambda _: fail())
    assert names == ["download"]


def test_a_task_that_shares_its_error_with_a_handler_continues() -> None:
    async def pool(result: asyncio.Future[None]) -> None:
        try:
            fail()
        except OSError as error:
            result.set_exception(error)
        try:
            await asyncio.Event().wait()
        except BaseException as error:
            endings.append(type(error))
            raise

    async def handle(_: object) -> None:
        tasks.append(asyncio.create_task(pool(result := asyncio.Future())))
        await result

    tasks: list[object] = []
    endings: list[type] = []
    run_async_worker(handle)
    assert endings == [asyncio.CancelledError]


@pytest.mark.parametrize("kind", [tanda.Jobs, tanda.AsyncJobs])
def test_a_batch_keeps_no_copy_of_its_jobs(kind, monkeypatch):
    """The copies would have the size of the headers, here over 800 bytes for each job."""

    def request(_, method, path, body=None):
        settings = {"batch_header": "renamed", "total": len(messages), "final_job": None}
        return json.dumps(settings).encode()

    async def send():
        async with jobs:
            await jobs.send_batch("b", messages)

    monkeypatch.setattr(Http, "request", request)
    monkeypatch.setattr(_job_batches, "_WINDOW_JOBS", 100, raising=False)
    headers = dict.fromkeys(map(str, range(25)), "")
    messages = [fila.Message("jobs", b"", headers=headers)] * 4000
    with queue_peer() as peer:
        jobs = kind(addresses=peer.address)
        tracemalloc.start()
        try:
            if kind is tanda.AsyncJobs:
                asyncio.run(send())
            else:
                with jobs:
                    jobs.send_batch("b", messages)
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert len(peer.of(Op.ENQUEUE)) == len(messages)
    assert peak < 600 * len(messages)
