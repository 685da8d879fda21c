"""What concurrent jobs and requests share: packets, wake-ups and timers."""

import asyncio
import socket
import threading
from types import SimpleNamespace
from typing import Any

import pytest
from peer import TIMEOUT, until
from queue_peer import queue_peer

import tanda
from tanda import fila
from tanda._link import Link
from tanda.fila._threads import HandlerThreads
from tanda.fila._wire import Op

JOBS = 8


@pytest.fixture
def packets(monkeypatch: pytest.MonkeyPatch) -> list[list[int]]:
    """The acks and credits that the kernel may send together."""

    def write(link: Link, frame: bytes) -> None:
        if frame[4] in (Op.ACK, Op.CREDIT):
            held.append(frame[4])
        original_write(link, frame)

    def flush(link: Link) -> None:
        if held:
            sent.append(held.copy())
            held.clear()
        original_flush(link)

    held: list[int] = []
    sent: list[list[int]] = []
    original_write, original_flush = Link.write, Link._flush
    monkeypatch.setattr(Link, "write", write)
    monkeypatch.setattr(Link, "_flush", flush)
    # On a busy machine, even an empty handler could use up the budget.
    monkeypatch.setattr("tanda.fila._pacer.perf_counter", lambda: 0)
    return sent


def test_quick_handlers_share_a_packet_and_need_no_second_task(packets: list[list[int]]) -> None:
    async def handle(_: object) -> None:
        tasks.update(it.get_name() for it in asyncio.all_tasks())

    async def main() -> None:
        async with fila.AsyncClient(peer.address) as client:
            await client.consumer.work("jobs", handle, concurrency=JOBS, timeout=60)
            await asyncio.to_thread(until, lambda: len(peer.of(Op.ACK)) == 2 * JOBS)

    tasks: set[str] = set()
    with queue_peer(2 * JOBS) as peer:
        asyncio.run(main())
    assert [(it[0], it.count(Op.CREDIT), it[-1]) for it in packets] == [(Op.ACK, 1, Op.CREDIT)] * 2
    assert "tanda-job" not in tasks


def test_threads_that_finish_together_share_a_request(packets: list[list[int]]) -> None:
    async def finish_all() -> None:
        barrier.wait(TIMEOUT)
        until(lambda: len(threads._ended) == JOBS)

    barrier = threading.Barrier(JOBS + 1)
    with queue_peer(JOBS) as peer, fila.Client(peer.address) as client:
        client.consumer.work("jobs", lambda _: barrier.wait(TIMEOUT), concurrency=JOBS)
        [threads] = client.consumer._thread_pools
        until(lambda: barrier.n_waiting == JOBS)
        client.consumer._portal.run(finish_all())
        until(lambda: len(peer.of(Op.ACK)) == JOBS)
    assert packets == [[Op.ACK, Op.CREDIT]]


def test_ended_calls_share_a_wake_up() -> None:
    posted: list[Any] = []
    errors: list[Exception | None] = []
    threads = HandlerThreads(SimpleNamespace(post=posted.append, run_here=lambda *_: False))
    threads.add_worker()
    for count in range(1, JOBS + 1):
        threads.submit(SimpleNamespace(run=lambda: None, on_ended=errors.append))
        until(lambda count=count: len(threads._ended) == count and posted)
    [report] = posted
    report()
    assert errors == [None] * JOBS
    threads.remove_worker()
    threads.join()


def test_code_on_the_loop_cannot_send() -> None:
    async def send() -> None:
        client.producer.send(fila.Message("jobs", b""))

    with (
        queue_peer() as peer,
        fila.Client(peer.address) as client,
        pytest.raises(RuntimeError, match="on the client's loop"),
    ):
        client.consumer._portal.run(send())
    assert peer.of(Op.ENQUEUE) == []


def test_each_request_gets_its_whole_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    async def advance(seconds: float) -> None:
        clock.now += seconds
        for _ in range(5):
            await asyncio.sleep(0)

    async def main() -> None:
        monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: clock.now)
        async with fila.AsyncClient(peer.address, keepalive=3600, reconnect=False) as client:
            await client.producer.send(fila.Message("jobs", b""))
            await advance(40)
            peer.ignored.add(Op.ENQUEUE)
            unanswered = await client.producer.submit(fila.Message("jobs", b""))
            await advance(0)
            await advance(59)
            assert not unanswered.done()
            await advance(2)
            with pytest.raises(tanda.ConnectionLostError, match="no reply in 60"):
                unanswered.result()

    clock = SimpleNamespace(now=0)
    with queue_peer() as peer:
        asyncio.run(main())


@pytest.mark.parametrize("awaits", ["nothing", "the others", "a renewal"])
def test_a_blocked_loop_holds_back_no_ack(awaits: str) -> None:
    async def handle(delivery: fila.AsyncDelivery) -> None:
        if awaits == "a renewal":
            await asyncio.to_thread(until, lambda: peer.of(Op.EXTEND_LEASE))
        if awaits != "nothing":
            await barrier.wait()
        ran.append(delivery)
        if len(ran) == JOBS:
            until(lambda: len(peer.of(Op.ACK, Op.NACK)) == JOBS - 1)

    async def main() -> None:
        async with fila.AsyncClient(peer.address) as client:
            await client.consumer.work("jobs", handle, concurrency=JOBS, renew_interval=0.05)
            await asyncio.to_thread(until, lambda: len(peer.of(Op.ACK, Op.NACK)) == JOBS)

    barrier, ran = asyncio.Barrier(JOBS), []
    with queue_peer(JOBS) as peer:
        asyncio.run(main())
    assert len(peer.of(Op.ACK)) == JOBS


@pytest.mark.skipif(not hasattr(socket, "TCP_CORK"), reason="only Linux corks")
@pytest.mark.usefixtures("packets")
def test_the_socket_is_corked_only_during_a_run_of_handlers() -> None:
    async def main() -> None:
        async def observe(_: object) -> None:
            corked.append(sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_CORK))

        async with fila.AsyncClient(peer.address) as client:
            sock = client._router.reconnector.session.link._socket
            await client.consumer.work("jobs", observe, concurrency=3)
            await asyncio.to_thread(until, lambda: peer.of(Op.CREDIT))
            await observe(None)

    corked: list[int] = []
    with queue_peer(3) as peer:
        asyncio.run(main())
    assert corked == [0, 1, 1, 0]
