"""Restarts and failovers: a graceful stop, named deliveries, and the retries of a worker."""

import asyncio
import os
import queue
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any

import pytest
from manual_peer import RESUME, Frame, ManualLink, ManualPeer, manual_peer
from peer import TIMEOUT, until

from tanda import _dial, _socket, fila
from tanda.fila._wire import ErrorCode, Op, Reader

JOB = fila.Message("jobs", b"x")
HOUR = 3600


class Scene:
    """A client, and the broker's end of its latest connection."""

    def __init__(self, peer: ManualPeer, **options: Any) -> None:
        self.peer = peer
        self.client = fila.Client(peer.address, **{"reconnect_delay": (0.01, 0.01), **options})
        self.link = peer.accept()
        self.started: queue.SimpleQueue[fila.Delivery] = queue.SimpleQueue()
        self.release = threading.Event()

    def work(self, handler: Callable[[fila.Delivery], object] | None = None, **options: Any) -> Any:
        def handle(delivery: fila.Delivery) -> None:
            self.started.put(delivery)
            handler(delivery) if handler else self.release.wait(TIMEOUT)

        return self._open(lambda: self.client.consumer.work("jobs", handle, **options))

    def subscribe(self, **options: Any) -> Any:
        return self._open(lambda: self.client.consumer.subscribe("jobs", **options))

    def run(self, job: int, lease_ms: int = 60_000) -> fila.Delivery:
        self.link.deliver(self.consume, job, lease_ms)
        return self.started.get(timeout=TIMEOUT)

    def reconnect(self) -> ManualLink:
        self.link.close()
        self.peer.is_up = True
        self.link = self.peer.accept()
        return self.link

    def take_down(self) -> None:
        self.peer.is_up = False
        self.link.close()
        until(lambda: self.peer.refused)

    def confirm_subscription(self) -> Frame:
        self.consume = self.link.expect(Op.CONSUME)
        self.link.answer(self.consume)
        return self.consume

    def close(self) -> None:
        self.release.set()
        consumer = self.client.consumer
        consumer._portal.run(consumer._inner._abort())  # Nothing answers the last settlements.
        self.client.close(0)

    def _open(self, call: Callable[[], object]) -> object:
        with ThreadPoolExecutor(1) as pool:
            opening = pool.submit(call)
            self.confirm_subscription()
            return opening.result()


Start = Callable[..., Scene]


@pytest.fixture
def start() -> Iterator[Start]:
    def start(resumable: bool = True, **options: Any) -> Scene:
        scene = Scene(stack.enter_context(manual_peer(resumable)), **options)
        stack.callback(scene.close)
        return scene

    with ExitStack() as stack:
        yield start


def owner_of(consume: Frame) -> tuple[int, int, dict[int, int]]:
    """Return the worker, the epoch, and the epoch of each listed job."""
    reader = Reader(consume.body)
    reader.string()
    reader.take(6)
    worker, epoch = reader.u64(), reader.u32()
    entries = [reader.unpack(struct.Struct(">16sIII")) for _ in range(reader.u32())]
    assert all(it[2:] == (3, 1) for it in entries)
    return worker, epoch, {int.from_bytes(it[0]): it[1] for it in entries}


def delivery_name(worker: int, epoch: int) -> bytes:
    return struct.pack(">QIII", worker, epoch, 3, 1)


@pytest.mark.parametrize("resumable", [True, False])
def test_replies_are_read_after_a_disconnect(start: Start, resumable: bool) -> None:
    scene = start(resumable, reconnect_delay=(HOUR, HOUR))
    old, producer = scene.link, scene.client.producer
    answered, request = producer.submit(JOB), old.expect(Op.ENQUEUE)
    unanswered, _ = producer.submit(JOB), old.expect(Op.ENQUEUE)
    old.send(Op.DISCONNECT)
    new = scene.peer.accept()
    later = producer.submit(fila.Message("other", b""))
    new.answer(new.expect(Op.ENQUEUE))
    assert later.result(TIMEOUT)
    old.answer(request)
    assert answered.result(TIMEOUT)
    old.close()
    if resumable:
        new.answer(new.expect(Op.ENQUEUE))
        assert unanswered.result(TIMEOUT)
    else:
        assert unanswered.exception(TIMEOUT).outcome_unknown
    assert old.frames == []


def test_a_connection_that_stays_open_after_a_disconnect_is_closed(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tanda.fila._session._DRAIN_TIMEOUT", 0.01)
    scene = start(keepalive=HOUR)
    scene.link.send(Op.DISCONNECT)
    until(lambda: not scene.link.thread.is_alive())


def test_a_failed_write_leaves_the_replies_readable() -> None:
    async def main() -> bytes:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            [address] = await _socket.resolve(*listener.getsockname())
            sock = await _socket.connect(address, 0)
            reader, writer = await asyncio.open_connection(sock=sock)
            with listener.accept()[0] as server:
                server.sendall(b"reply")
            for _ in range(100):
                writer.write(b"request")
            try:
                return await reader.read(5)
            finally:
                writer.close()

    assert asyncio.run(main()) == b"reply"


def test_the_delay_between_attempts_stays_short_while_calls_may_wait(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tanda._reconnector._LONGEST_EARLY_DELAY", 0.002)
    scene = start(reconnect_delay=(0.001, HOUR), reconnect_wait=HOUR)
    scene.take_down()
    until(lambda: scene.peer.refused > 20)


def test_a_silent_node_behind_a_balancer_is_dialled_again(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    scene = start(connect_timeout=HOUR)
    monkeypatch.setattr(_dial, "_CONNECT_DELAY", 0.01)
    monkeypatch.setattr(_dial, "_HANDSHAKE_DELAY", 0.02)
    scene.peer.silent = 2
    scene.reconnect()


def test_a_new_subscription_lists_the_unconfirmed_deliveries(start: Start) -> None:
    scene = start()
    subscription = scene.subscribe()
    worker, epoch, listed = owner_of(scene.consume)
    assert worker and (epoch, listed) == (1, {})
    for job in range(1, 6):
        scene.link.deliver(scene.consume, job, lease_ms=1 if job == 4 else 60_000)
    acked, lost, settling, _expired = (subscription.receive(TIMEOUT) for _ in range(4))
    with ThreadPoolExecutor(1) as pool:
        for call, op, code in (
            (acked.ack, Op.ACK, 0),
            (lambda: lost.extend(9), Op.EXTEND_LEASE, ErrorCode.MESSAGE_NOT_FOUND),
        ):
            done, request = pool.submit(call), scene.link.expect(op)
            assert request.body.endswith(delivery_name(worker, 1))
            scene.link.answer(request, code)
            done.exception()
        pool.submit(settling.nack)
        scene.link.expect(Op.NACK)
        link = scene.reconnect()
        link.refuse(link.expect(Op.CONSUME))
        assert owner_of(scene.confirm_subscription()) == (worker, 3, {3: 1, 4: 1, 5: 1})
        nack = link.expect(Op.NACK)
        assert nack.body.endswith(delivery_name(worker, 1))
        link.answer(nack)
    link.deliver(scene.consume, 4)
    assert [subscription.receive(TIMEOUT).id.int for _ in range(2)] == [5, 4]
    assert owner_of(scene.reconnect().expect(Op.CONSUME)) == (worker, 4, {4: 3, 5: 1})


def test_each_connection_negotiates_the_extension(start: Start) -> None:
    scene = start(resumable=False)
    scene.work(lambda _: None)
    assert len(scene.consume.body) == 12
    scene.run(1)
    assert len(scene.link.expect(Op.ACK).body) == 26
    scene.peer.capabilities |= RESUME
    link = scene.reconnect()
    worker, epoch, listed = owner_of(link.expect(Op.CONSUME))
    assert (epoch, listed) == (2, {1: 1})
    assert link.expect(Op.ACK).body[26:] == delivery_name(worker, 1)


def test_a_list_that_exceeds_a_frame_starts_a_new_worker(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tanda.fila._session._DEFAULT_MAX_FRAME", 61)
    scene = start()
    scene.work()
    first, _, _ = owner_of(scene.consume)
    scene.run(1)
    second, epoch, listed = owner_of(scene.reconnect().expect(Op.CONSUME))
    assert second != first and (epoch, listed) == (1, {})
    scene.release.set()
    assert scene.link.expect(Op.ACK).body.endswith(delivery_name(first, 1))


def test_a_worker_id_comes_from_the_operating_system(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A forked child would repeat the numbers of a generator in the process."""
    scene = start()
    monkeypatch.setattr(os, "urandom", lambda size: b"\7" * size)
    scene.subscribe()
    assert owner_of(scene.consume)[0].to_bytes(8) == b"\7" * 8


def test_an_interrupted_subscription_resumes_on_its_connection(
    start: Start, caplog: pytest.LogCaptureFixture
) -> None:
    scene = start(reconnect_delay=(HOUR, HOUR))
    scene.work(concurrency=3)
    scene.run(1)
    scene.link.refuse(former := scene.consume, resubscribe="now")
    consume = scene.confirm_subscription()
    assert owner_of(consume)[1:] == (2, {1: 1})
    assert int.from_bytes(consume.body[6:10]) == 2
    scene.link.deliver(former, 2)
    assert scene.run(3).id.int == 3
    assert caplog.messages == []


def test_a_busy_worker_requeues_the_job_that_a_new_subscription_brings(start: Start) -> None:
    scene = start()
    scene.work()
    scene.run(1)
    link = scene.reconnect()
    link.deliver(scene.confirm_subscription(), 2)
    nack = link.expect(Op.NACK)
    assert b"tanda:requeue" in nack.body
    link.answer(nack)
    scene.release.set()
    link.expect(Op.ACK)
    assert link.expect(Op.CREDIT).body == b"\0\0\0\1"
    assert scene.started.empty()


def test_without_the_extension_a_busy_worker_keeps_that_job(start: Start) -> None:
    scene = start(resumable=False)
    worker = scene.work()
    scene.run(1)
    link = scene.reconnect()
    link.deliver(scene.confirm_subscription(), 2)
    until(lambda: len(worker._inner._handlers) == 2 or link.of(Op.NACK))
    assert not link.of(Op.NACK)
    scene.release.set()
    scene.started.get(timeout=TIMEOUT)


@pytest.mark.parametrize("resumable", [True, False])
def test_a_settlement_outlasts_reconnect_wait(start: Start, resumable: bool) -> None:
    scene = start(resumable, reconnect_wait=0)
    scene.work(lambda _: None)
    lease = scene.run(1)._inner._lease
    scene.link.expect(Op.ACK)
    if resumable:
        lease.deadline = time.monotonic()
    scene.take_down()
    until(lambda: scene.peer.refused > 5)
    link = scene.reconnect()
    link.refuse(link.expect(Op.ACK))
    link.expect(Op.ACK)


def test_without_the_extension_a_settlement_ends_with_its_lease(
    start: Start, caplog: pytest.LogCaptureFixture
) -> None:
    scene = start(resumable=False, reconnect_wait=0)
    scene.work(lambda _: None)
    lease = scene.run(1)._inner._lease
    scene.link.expect(Op.ACK)
    lease.deadline = time.monotonic() + 0.05
    scene.take_down()
    until(lambda: "may deliver" in caplog.text)


def test_a_shutdown_ends_the_settlement_that_a_handler_waits_for(start: Start) -> None:
    scene = start(reconnect_wait=0)
    worker = scene.work(lambda it: it.postpone(1))
    scene.run(1)
    scene.link.expect(Op.NACK)
    scene.take_down()
    worker.stop(0)
    worker.wait()


@pytest.mark.parametrize("op", [Op.ACK, Op.NACK])
@pytest.mark.parametrize("is_repeated", [True, False])
def test_only_a_first_settlement_reports_a_lost_lease(
    start: Start, op: Op, is_repeated: bool, caplog: pytest.LogCaptureFixture
) -> None:
    scene = start()
    worker = scene.work(lambda _: op == Op.ACK or 1 / 0)
    scene.run(1)
    request = scene.link.expect(op)
    if is_repeated:
        request = scene.reconnect().expect(op)
    scene.link.answer(request, ErrorCode.MESSAGE_NOT_FOUND)
    worker.stop()
    worker.wait()
    assert ("may deliver" in caplog.text) != is_repeated


@pytest.mark.parametrize("code", [0, ErrorCode.MESSAGE_NOT_FOUND])
def test_a_lease_that_seems_to_have_ended_is_renewed_before_the_start(
    start: Start, code: int
) -> None:
    scene = start()
    scene.work(concurrency=2, renew_interval=HOUR)
    scene.link.deliver(scene.consume, 1, lease_ms=600_000, age_ms=600_001)
    renewal = scene.link.expect(Op.EXTEND_LEASE)
    assert scene.run(2).id.int == 2
    scene.link.answer(renewal, code)
    if code:
        scene.link.expect(Op.CREDIT)
        assert scene.run(3).id.int == 3
    else:
        assert scene.started.get(timeout=TIMEOUT).id.int == 1
    assert scene.link.of(Op.EXTEND_LEASE) == []
