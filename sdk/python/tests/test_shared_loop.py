"""Which thread does the I/O of a blocking client."""

import asyncio
import select
import selectors
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from peer import TIMEOUT, until
from queue_peer import QueuePeer, queue_peer

from tanda import _loop, fila
from tanda._link import Link
from tanda._portal import Portal
from tanda.fila._wire import Op

pytestmark = pytest.mark.skipif(not hasattr(select, "epoll"), reason="callers need epoll")

MESSAGE = fila.Message("jobs", b"")


@pytest.fixture
def io(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, threading.Thread]]:
    """Each read and write, with its thread."""

    def record(kind: str, original: Callable[..., None]) -> Callable[..., None]:
        def method(*arguments: Any) -> None:
            calls.append((kind, threading.current_thread()))
            original(*arguments)

        return method

    calls: list[tuple[str, threading.Thread]] = []
    monkeypatch.setattr(Link, "_flush", record("write", Link._flush))
    monkeypatch.setattr(Link, "_receive", record("read", Link._receive))
    return calls


@pytest.fixture
def peer() -> Iterator[QueuePeer]:
    with queue_peer() as peer:
        yield peer


@pytest.fixture
def client(peer: QueuePeer) -> Iterator[fila.Client]:
    with fila.Client(peer.address, keepalive=3600, reconnect_delay=(0.01, 0.05)) as client:
        yield client


@pytest.fixture
def pool() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(1) as pool:
        yield pool


def lead(portal: Portal, callback: Callable[[], object]) -> None:
    """Run `callback` on the loop, on the calling thread."""

    def attempt() -> bool:
        return portal.run_here(callback, lambda: True) or bool(portal.post(bool))

    until(attempt)


def test_a_sender_takes_no_turn(
    io: list[Any], client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    assert len(list(pool.map(client.producer.send, [MESSAGE] * 50))) == 50
    assert {thread.name for _, thread in io} == {"tanda"}


def test_the_background_thread_reconnects_after_a_turn(
    peer: QueuePeer, client: fila.Client
) -> None:
    lead(client.consumer._portal, bool)
    peer.take_down()
    peer.is_up = True
    until(lambda: peer.connections == 2)


def test_the_background_thread_runs_a_timer_that_a_caller_has_left(
    client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    portal, fired = client.consumer._portal, threading.Event()
    pool.submit(
        lead, portal, lambda: asyncio.get_running_loop().call_later(0.05, fired.set)
    ).result()
    assert fired.wait(TIMEOUT)


def test_an_endless_chain_of_callbacks_does_not_keep_a_caller(
    client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    def chain() -> None:
        if threading.current_thread().name == "tanda":
            continued.set()
        else:
            asyncio.get_running_loop().call_soon(chain)

    continued = threading.Event()
    pool.submit(lead, client.consumer._portal, chain).result(TIMEOUT)
    assert continued.wait(TIMEOUT)


def test_code_in_a_turn_cannot_send(client: fila.Client, pool: ThreadPoolExecutor) -> None:
    def send() -> None:
        with pytest.raises(RuntimeError, match="on the client's loop"):
            client.producer.send(MESSAGE)

    pool.submit(lead, client.consumer._portal, send).result(TIMEOUT)


def test_a_thread_with_its_own_event_loop_can_send(client: fila.Client) -> None:
    async def send() -> None:
        assert client.producer.send(MESSAGE).id
        await asyncio.sleep(0)

    asyncio.run(send())


def test_the_background_thread_does_all_io_without_epoll(
    io: list[Any], peer: QueuePeer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(selectors, "DefaultSelector", selectors.SelectSelector)
    peer._jobs += range(20)
    with fila.Client(peer.address) as client:
        client.consumer.work("jobs", lambda _: None)
        until(lambda: len(peer.of(Op.ACK)) == 20)
    assert {thread.name for _, thread in io} == {"tanda"}


def test_messages_that_arrive_before_a_confirm_share_a_write(
    io: list[Any], peer: QueuePeer, client: fila.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    def poll(timeout: float) -> object:
        timeouts.append(timeout)
        try:
            return original(timeout)
        finally:
            timeouts.clear()

    def is_asleep() -> bool:
        return not select.select([loop._selector_fd], [], [], 0)[0] and any(timeouts)

    loop = client.consumer._portal._loop
    original, timeouts = loop._poll, []
    monkeypatch.setattr(loop, "_poll", poll)
    # Any earlier reply would end the nap, and so would the wake-up of a loop that was awake.
    client.producer.send(MESSAGE)
    until(is_asleep)
    peer.requests.clear()
    monkeypatch.setattr(_loop, "_NAP", 3600)
    peer.ignored.add(Op.ENQUEUE)
    client.producer.submit(MESSAGE)
    until(lambda: peer.of(Op.ENQUEUE) and is_asleep())
    peer.ignored.clear()
    io.clear()
    futures: list[Any] = []
    until(lambda: futures.append(client.producer.submit(MESSAGE)) or len(futures) == 5)
    client.consumer._portal.post(bool)
    assert all(it.result(TIMEOUT) for it in futures)
    assert [kind for kind, _ in io].count("write") == 1
    client.close(0)


def test_a_missing_confirm_holds_back_no_message(peer: QueuePeer, client: fila.Client) -> None:
    peer.ignored.add(Op.ENQUEUE)
    for count in range(1, 20):
        client.producer.submit(MESSAGE)
        until(lambda count=count: len(peer.of(Op.ENQUEUE)) == count)
    client.close(0)


def test_a_handlers_thread_acknowledges_and_reads_the_next_job(
    io: list[Any], peer: QueuePeer, client: fila.Client
) -> None:
    def handle(_: object) -> None:
        own = [(it, threading.current_thread()) for it in ("write", "read")]
        was_alone.append(set(io) == set(own))
        tasks.update(it.get_name() for it in asyncio.all_tasks(client.consumer._portal._loop))
        io.clear()

    was_alone: list[bool] = []
    tasks: set[str] = set()
    client.consumer.work("jobs", handle)
    peer._jobs += range(1, 200)
    peer.deliver(0)
    until(lambda: len(peer.of(Op.ACK)) == 200)
    assert any(was_alone)
    assert "tanda-handler" not in tasks


@pytest.mark.parametrize("concurrency", [2, 8])
def test_a_blocked_handler_holds_back_no_other_job(concurrency: int) -> None:
    """The thread that has just finished a job often takes the one that blocks."""

    def handle(delivery: fila.Delivery) -> None:
        if delivery.id.int % 50 == 1:
            until(lambda: len(peer.of(Op.ACK)) >= delivery.id.int + 1)

    with queue_peer(500) as peer, fila.Client(peer.address, keepalive=3600) as client:
        client.consumer.work("jobs", handle, concurrency=concurrency, renew_interval=3600)
        until(lambda: len(peer.of(Op.ACK, Op.NACK)) == 500)
    assert peer.of(Op.NACK) == []


def test_the_background_thread_renews_the_job_that_a_handlers_thread_has_read(
    io: list[Any], peer: QueuePeer, client: fila.Client
) -> None:
    def handle(_: object) -> None:
        if io[-1] == ("read", threading.current_thread()) and not renewed.is_set():
            before = len(peer.of(Op.EXTEND_LEASE))
            until(lambda: len(peer.of(Op.EXTEND_LEASE)) > before + 1)
            renewed.set()

    renewed = threading.Event()
    client.consumer.work("jobs", handle, renew_interval=0.1)
    peer._jobs += range(1, 200)
    peer.deliver(0)
    assert renewed.wait(TIMEOUT)
