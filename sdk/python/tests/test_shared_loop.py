"""Which thread does the I/O of a blocking client."""

import asyncio
import select
import selectors
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from peer import TIMEOUT, until
from queue_peer import QueuePeer, queue_peer

import tanda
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


def take_over(send: Callable[[fila.Message], object], io: list[Any]) -> None:
    """Send until a send needs no other thread."""

    def is_alone() -> bool:
        io.clear()
        send(MESSAGE)
        return io == [(it, threading.current_thread()) for it in ("write", "read")]

    until(is_alone)


def start_unanswered_send(
    peer: QueuePeer, client: fila.Client, pool: ThreadPoolExecutor, io: list[Any]
) -> Any:
    """Return the future of a send whose thread runs the loop."""
    pool.submit(take_over, client.producer.send, io).result()
    peer.ignored.add(Op.ENQUEUE)
    peer.requests.clear()
    sending = pool.submit(client.producer.send, MESSAGE)
    until(lambda: peer.of(Op.ENQUEUE))
    return sending


def lead(portal: Portal, callback: Callable[[], object]) -> None:
    """Run `callback` on the loop, on the calling thread."""

    def attempt() -> bool:
        done = threading.Event()

        def run() -> None:
            if threading.current_thread() is caller:
                results.append(callback())
            done.set()

        portal.call(run, done.is_set)
        assert done.wait(TIMEOUT)
        return bool(results)

    caller, results = threading.current_thread(), []
    until(attempt)


@pytest.mark.parametrize("has_limit", [False, True])
def test_a_sender_writes_and_reads(
    io: list[Any], client: fila.Client, pool: ThreadPoolExecutor, has_limit: bool
) -> None:
    def send_within(message: fila.Message) -> None:
        client.producer._send_within(message, TIMEOUT, "late")

    pool.submit(take_over, send_within if has_limit else client.producer.send, io).result()


def test_one_sender_writes_and_reads_for_the_others(
    io: list[Any], peer: QueuePeer, client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    sending = start_unanswered_send(peer, client, pool, io)
    peer.ignored.clear()
    client.producer.send(MESSAGE)
    assert {thread for _, thread in io} == pool._threads
    peer.take_down()
    assert sending.exception(TIMEOUT).outcome_unknown


def test_closing_ends_the_wait_of_the_sender_that_runs_the_loop(
    io: list[Any], peer: QueuePeer, client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    sending = start_unanswered_send(peer, client, pool, io)
    client.close(0)
    assert isinstance(sending.exception(TIMEOUT), tanda.ClosedError)


def test_a_limit_ends_the_wait_of_the_sender_that_runs_the_loop(
    io: list[Any], peer: QueuePeer, client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    pool.submit(take_over, client.producer.send, io).result()
    peer.ignored.add(Op.ENQUEUE)
    error = pool.submit(client.producer._send_within, MESSAGE, 0.01, "late").exception(TIMEOUT)
    assert str(error) == "late"
    client.close(0)


def test_the_background_thread_reconnects_after_a_sender_has_left(
    io: list[Any], peer: QueuePeer, client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    pool.submit(take_over, client.producer.send, io).result()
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


def test_a_callback_on_a_callers_thread_cannot_send(
    client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    def send() -> None:
        with pytest.raises(RuntimeError, match="callback"):
            client.producer.send(MESSAGE)

    pool.submit(lead, client.consumer._portal, send).result(TIMEOUT)


def test_a_thread_with_its_own_event_loop_can_send(
    io: list[Any], client: fila.Client, pool: ThreadPoolExecutor
) -> None:
    async def send() -> None:
        client.producer.send(MESSAGE)
        await asyncio.sleep(0)

    pool.submit(take_over, client.producer.send, io).result()
    pool.submit(asyncio.run, send()).result(TIMEOUT)


@pytest.fixture
def interrupts():
    # A shell's background job ignores SIGINT.
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, previous)


@pytest.mark.usefixtures("interrupts")
def test_no_signal_handler_runs_inside_the_protocols_code(
    io: list[Any], client: fila.Client, pool: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    def receive(link: Link, data: bytes) -> None:
        monkeypatch.undo()
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        link._receive(data)

    pool.submit(take_over, client.producer.send, io).result()
    monkeypatch.setattr(Link, "_receive", receive)
    with pytest.raises(KeyboardInterrupt):
        client.producer.send(MESSAGE)
        until(lambda: False)
    session = client._backends.current().client._router.reconnector.session
    client.producer.send(MESSAGE)
    assert session.error is None


def test_the_background_thread_does_all_io_without_epoll(
    io: list[Any], peer: QueuePeer, pool: ThreadPoolExecutor, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(selectors, "DefaultSelector", selectors.SelectSelector)
    with fila.Client(peer.address) as client:
        assert len(list(pool.map(client.producer.send, [MESSAGE] * 20))) == 20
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
