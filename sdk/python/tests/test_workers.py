"""Workers against scripted peers: unfinished work, logs, threads and name resolution."""

import asyncio
import concurrent.futures
import logging
import socket
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from peer import TIMEOUT, peer
from test_clients import broker, ignore_fila
from test_recovery import hang_up_fila

import tanda
from tanda import _log, fila
from tanda.fila._lease import Lease, LeaseTable
from tanda.fila._wire import Op

Requests = list[tuple[int, bytes]]


async def coroutine(_: object) -> None:
    raise KeyError("url")


def generator(_: object) -> Iterator[None]:
    yield


async def async_generator(_: object) -> AsyncIterator[None]:
    yield


def failed_future(_: object) -> concurrent.futures.Future[None]:
    future: concurrent.futures.Future[None] = concurrent.futures.Future()
    future.set_exception(KeyError("url"))
    return future


class Awaitable:
    def __init__(self, _: object) -> None:
        pass

    def __await__(self) -> Iterator[None]:
        return coroutine(None).__await__()


class FalsyError(Exception):
    def __len__(self) -> int:
        return 0


def raise_falsy(_: object) -> None:
    raise FalsyError


UNFINISHED = [coroutine, generator, async_generator, failed_future, Awaitable, raise_falsy]


def nack_of(seen: Requests) -> bytes:
    [(op, body)] = [it for it in seen if it[0] in (Op.ACK, Op.NACK)]
    assert op == Op.NACK
    return body


def work_async(handler: Callable[[object], Any], grace: float = 30) -> Requests:
    async def main(address: str) -> None:
        called = asyncio.Event()

        async def handle(delivery: object) -> object:
            called.set()
            return handler(delivery)

        async with fila.AsyncClient(address) as client:
            await client.consumer.work("jobs", handle, grace=grace)
            await called.wait()

    seen: Requests = []
    with peer(broker(seen)) as address:
        asyncio.run(main(address))
    return seen


@pytest.mark.parametrize("handler", UNFINISHED)
def test_a_blocking_worker_nacks_unfinished_work(handler: Callable[[object], object]) -> None:
    seen, called = [], threading.Event()
    with peer(broker(seen)) as address, fila.Client(address) as client:
        client.consumer.work("jobs", lambda it: called.set() or handler(it))
        assert called.wait(TIMEOUT)
    assert b"Error" in nack_of(seen)


@pytest.mark.parametrize("handler", UNFINISHED)
def test_an_async_worker_nacks_unfinished_work(handler: Callable[[object], object]) -> None:
    assert b"Error" in nack_of(work_async(handler))


def test_a_nack_names_the_type_of_the_error() -> None:
    assert b"KeyError: 'url'" in nack_of(work_async(coroutine))


def test_a_handler_that_suppresses_its_cancellation_is_requeued() -> None:
    async def handle(_: object) -> None:
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

    assert b"tanda:requeue" in nack_of(work_async(handle, grace=0))


def test_a_handler_that_cannot_start_receives_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_: object) -> None:
        raise RuntimeError("can't start new thread")

    seen: Requests = []
    with peer(broker(seen)) as address, fila.Client(address) as client:
        for handler in (None, coroutine, generator, async_generator, lambda: None):
            with pytest.raises(tanda.InvalidArgumentError):
                client.consumer.work("jobs", handler)
        monkeypatch.setattr(threading.Thread, "start", refuse)
        with pytest.raises(RuntimeError, match="new thread"):
            client.consumer.work("jobs", print)
    assert Op.CONSUME not in dict(seen)


AFTER_MAIN = """
import sys, threading

def consume():
    threading.main_thread().join()
    from tanda import fila
    called = threading.Event()
    with fila.Client(sys.argv[1]) as client:
        client.consumer.work("jobs", lambda _: called.set())
        called.wait()

threading.Thread(target=consume).start()
"""

WITHOUT_CLOSE = """
import sys, threading
from tanda import fila

called = threading.Event()
fila.Client(sys.argv[1]).consumer.work(
    "jobs", lambda _: called.set() or threading.main_thread().join()
)
called.wait()
"""


@pytest.mark.parametrize("program", [AFTER_MAIN, WITHOUT_CLOSE], ids=["thread", "exit"])
def test_a_worker_outlasts_the_main_thread(program: str) -> None:
    seen: Requests = []
    with peer(hang_up_fila, broker(seen)) as address:
        command = [sys.executable, "-c", program, address.replace("127.0.0.1", "localhost")]
        subprocess.run(command, cwd=Path(tanda.__file__).parents[1], timeout=60, check=True)
    assert Op.ACK in dict(seen)


def test_every_address_of_a_name_is_tried(monkeypatch: pytest.MonkeyPatch) -> None:
    with (
        peer(ignore_fila) as address,
        socket.socket() as refusing,
        socket.create_server(("127.0.0.1", 0), backlog=0) as silent,
        socket.create_connection(silent.getsockname()),  # Fills the backlog.
    ):
        refusing.bind(("127.0.0.1", 0))
        ports = silent.getsockname()[1], refusing.getsockname()[1], int(address.split(":")[1])
        found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", it)) for it in ports]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
        fila.Client("broker.invalid").close()


def test_the_log_counts_what_it_omits(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    caplog.set_level(logging.WARNING)
    log = _log.Log()
    for now in [0] * 25 + [60]:
        monkeypatch.setattr(_log, "monotonic", lambda now=now: now)
        log.warning("failed: %s", "a\nb")
    assert caplog.messages[10:] == [r"failed: a\nb (15 similar lines were omitted)"]


def test_the_lease_table_forgets_only_answered_and_old_abandoned_leases() -> None:
    def add(message: bytes, delivery: object, *, ended: bool) -> Lease:
        table.add(message, lease := Lease(delivery, b"", 0, 600_000))
        lease.ended = ended
        return lease

    table, in_use = LeaseTable(), set[int]()
    held = add(b"held", set(), ended=False)
    add(b"in use", in_use, ended=True)
    for number in range(10_000):
        add(b"%d" % number, set(), ended=True).is_answered = number % 2 == 1
    listed = dict(table.unanswered())
    assert {b"held", b"in use", b"8000"} <= listed.keys() and b"9999" not in listed
    assert held.held and len(table._latest) < 2100
    add(b"held", set(), ended=False)
    assert not held.held
