"""How workers stop, and when their acks, credits and renewals leave."""

import asyncio
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from peer import TIMEOUT, Connection, fila_frame, until
from peer import peer as scripted_peer
from queue_peer import QueuePeer, queue_peer
from test_clients import broker
from test_workers import nack_of

import tanda
from tanda import fila
from tanda._link import Link
from tanda.fila._wire import Op

HOUR = 3600
REQUEUE = b"tanda:requeue"


class Work:
    """A worker of either client. Its handlers ignore their cancellation until `release` is set."""

    def __init__(self, blocking: bool, peer: QueuePeer, **options: Any) -> None:
        self.started: list[fila.Delivery | fila.AsyncDelivery] = []
        self.release = threading.Event()
        # The asyncio worker borrows the event loop of a blocking client.
        self.client = fila.Client(peer.address, reconnect_delay=(0.01, 0.05))
        consumer = self.client.consumer
        if blocking:
            self.worker = consumer.work("jobs", self._handle_blocking, **options)
        else:
            starting = consumer._inner.work("jobs", self._handle, **options)
            self.worker = fila.Worker(consumer._portal, consumer._portal.run(starting))

    def _handle_blocking(self, delivery: fila.Delivery) -> None:
        self.started.append(delivery)
        self.release.wait(TIMEOUT)

    async def _handle(self, delivery: fila.AsyncDelivery) -> None:
        self.started.append(delivery)
        while not self.release.is_set():
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0.01)


Start = Callable[..., tuple[QueuePeer, Work]]


@pytest.fixture(params=[True, False], ids=["blocking", "asyncio"])
def start(request: pytest.FixtureRequest) -> Iterator[Start]:
    def start(jobs: int = 1, **options: Any) -> tuple[QueuePeer, Work]:
        peer = stack.enter_context(queue_peer(jobs))
        work = Work(request.param, peer, renew_interval=0.01, **options)
        stack.enter_context(work.client)
        stack.callback(work.release.set)
        until(lambda: work.started)
        return peer, work

    with ExitStack() as stack:
        yield start


def await_renewals(peer: QueuePeer) -> None:
    before = len(peer.of(Op.EXTEND_LEASE))
    until(lambda: len(peer.of(Op.EXTEND_LEASE)) > before + 5)


def settlements(peer: QueuePeer) -> list[bytes]:
    return [it.subject or b"ack" for it in peer.of(Op.ACK, Op.NACK)]


def test_a_cancelled_handler_keeps_its_lease_until_it_returns(start: Start) -> None:
    peer, work = start()
    work.worker.stop(0)
    until(lambda: work.started[0].cancel_cause == "shutdown")
    work.worker.stop(0)
    await_renewals(peer)
    assert settlements(peer) == []
    work.release.set()
    work.worker.wait()
    assert settlements(peer) == [REQUEUE]


@pytest.mark.parametrize(("first", "second"), [(HOUR, 0), (None, timedelta()), (0.3, HOUR)])
def test_the_shortest_grace_period_applies(start: Start, first: Any, second: Any) -> None:
    peer, work = start(grace=HOUR)
    work.worker.stop(first)
    until(lambda: peer.of(Op.CANCEL_CONSUME))
    work.worker.stop(second)
    until(lambda: work.started[0].cancel_cause == "shutdown")


def test_a_stop_without_a_grace_period_keeps_an_earlier_one(start: Start) -> None:
    peer, work = start(grace=0)
    work.worker.stop(HOUR)
    work.worker.stop()
    await_renewals(peer)
    work.release.set()
    work.worker.wait()
    assert settlements(peer) == [b"ack"]


@pytest.mark.parametrize(("grace", "expected"), [(HOUR, b"ack"), (0, REQUEUE)])
def test_stopping_outlasts_a_reconnect(start: Start, grace: float, expected: bytes) -> None:
    peer, work = start()
    peer.take_down()
    until(lambda: work.client.state == tanda.State.RECONNECTING)
    work.worker.stop(grace)
    until(lambda: grace or work.started[0].cancel_cause)
    work.release.set()
    until(lambda: peer.refused > 40)  # More than a second.
    peer.is_up = True
    work.worker.wait()
    assert settlements(peer) == [expected]


def test_a_stop_during_a_resubscription_requeues_what_is_in_transit() -> None:
    def confirm(connection: Connection) -> None:
        _, request_id, _ = next(connection.fila())
        connection.send(fila_frame(Op.CONSUME + 1, request_id, b"\0\0"))

    def deliver_late(connection: Connection) -> None:
        def frames() -> Iterator[tuple[int, int, bytes]]:
            consume = next(requests := connection.fila())
            resubscribed.set()
            assert next(requests)[0] == Op.CANCEL_CONSUME
            yield consume
            yield from requests

        broker(seen)(SimpleNamespace(fila=frames, send=connection.send))

    seen, resubscribed = [], threading.Event()
    with scripted_peer(confirm, deliver_late) as address, fila.Client(address) as client:
        client.consumer.work("jobs", print)
        assert resubscribed.wait(TIMEOUT)
    assert REQUEUE in nack_of(seen)


def test_an_ack_and_the_next_credit_share_a_write(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    def flush(link: Link) -> None:
        writes.append([frame[4] for frame in link._output if frame[4] in (Op.ACK, Op.CREDIT)])
        original(link)

    writes: list[list[int]] = []
    original = Link._flush
    monkeypatch.setattr(Link, "_flush", flush)
    peer, work = start(jobs=4)
    peer.ignored.add(Op.ACK)
    await_renewals(peer)
    assert len(work.started) == 1
    work.release.set()
    until(lambda: len(peer.of(Op.CREDIT)) == 4)
    sent = [op for write in writes for op in write]
    assert sent == [Op.ACK, Op.CREDIT] * 4
    assert [Op.ACK, Op.CREDIT] in writes
    peer.ignored.clear()
    peer.take_down()
    peer.is_up = True


def test_a_handler_that_has_acked_still_withholds_its_credit() -> None:
    def handle(delivery: fila.Delivery) -> None:
        delivery.ack()
        client.producer.send(fila.Message("jobs", b""))
        credits.append(len(peer.of(Op.CREDIT)))

    credits: list[int] = []
    with queue_peer(jobs=3) as peer, fila.Client(peer.address) as client:
        client.consumer.work("jobs", handle)
        until(lambda: len(credits) == 3)
    assert credits == [0, 1, 2]


def test_a_handler_can_close_its_client() -> None:
    with queue_peer(jobs=1) as peer:
        client, closed = fila.Client(peer.address), threading.Event()
        client.consumer.work("jobs", lambda _: client.close() or closed.set(), grace=0)
        assert closed.wait(TIMEOUT)
        client.close()


def test_a_cancelled_handler_can_close_the_client() -> None:
    def handle(delivery: fila.Delivery) -> None:
        started.set()
        delivery.cancelled.wait(TIMEOUT)
        client.close()
        closed.set()

    started, closed = threading.Event(), threading.Event()
    with queue_peer(jobs=1) as peer:
        client = fila.Client(peer.address)
        worker = client.consumer.work("jobs", handle)
        assert started.wait(TIMEOUT)
        worker.stop(grace=0)
        assert closed.wait(TIMEOUT)


@pytest.mark.parametrize("awaits_first", [False, True])
def test_acks_and_renewals_leave_between_computing_handlers(awaits_first: bool) -> None:
    async def handle(_: fila.AsyncDelivery) -> None:
        if awaits_first:
            await barrier.wait()
        # Each handler blocks the loop until the peer has what the previous one left to send.
        until(lambda: len(peer.of(Op.ACK)) == len(finished))
        if len(finished) == 3:
            assert peer.of(Op.EXTEND_LEASE)
        time.sleep(0.03)  # noqa: ASYNC251 - This is the computation.
        finished.append(True)

    async def main() -> None:
        async with fila.AsyncClient(peer.address) as client:
            await client.consumer.work("jobs", handle, concurrency=6, renew_interval=0.01)
            while len(peer.of(Op.ACK, Op.NACK)) < 6:
                await asyncio.sleep(0.01)

    barrier, finished = asyncio.Barrier(6), []
    with queue_peer(jobs=6) as peer:
        asyncio.run(main())
    assert settlements(peer) == [b"ack"] * 6


def run_blocking(peer: QueuePeer, started: list[object]) -> None:
    def handle(delivery: fila.Delivery) -> None:
        started.append(delivery)
        delivery.cancelled.wait(TIMEOUT)

    with fila.Client(peer.address) as first, fila.Client(peer.address) as second:
        workers = [it.consumer.work("jobs", handle, grace=0) for it in (first, second)]
        fila.run_workers(*workers, grace=timedelta(hours=1))


def run_asyncio(peer: QueuePeer, started: list[object]) -> None:
    async def handle(delivery: fila.AsyncDelivery) -> None:
        started.append(delivery)
        await asyncio.sleep(TIMEOUT)

    async def main() -> None:
        async with (
            fila.AsyncClient(peer.address) as first,
            fila.AsyncClient(peer.address) as second,
        ):
            workers = [await it.consumer.work("jobs", handle, grace=0) for it in (first, second)]
            await fila.run_async_workers(*workers, grace=timedelta(hours=1))

    asyncio.run(main())


@contextmanager
def meanwhile(action: Callable[[], None]) -> Iterator[None]:
    """Run `action` once the block has installed its signal handlers, which it must restore."""

    def handlers() -> list[object]:
        return [signal.getsignal(it) for it in (signal.SIGTERM, signal.SIGINT)]

    def act() -> None:
        until(lambda: all("on_signal" in repr(it) for it in handlers()))
        action()

    before, thread = handlers(), threading.Thread(target=act)
    thread.start()
    try:
        yield
    finally:
        thread.join()
    assert handlers() == before


@pytest.mark.parametrize("run", [run_blocking, run_asyncio])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_stops_all_workers_and_a_second_ends_the_grace_period(
    run: Callable[..., None], number: int
) -> None:
    def send_signals() -> None:
        until(lambda: len(started) == 2)
        signal.pthread_kill(threading.main_thread().ident, number)
        until(lambda: len(peer.of(Op.CANCEL_CONSUME)) == 2)
        time.sleep(0.5)  # An earlier signal would be a repeat.
        causes.extend(it.cancel_cause for it in started)
        signal.pthread_kill(threading.main_thread().ident, number)

    started, causes = [], []
    with queue_peer(jobs=2) as peer, meanwhile(send_signals):
        run(peer, started)
    assert causes == [None, None]
    assert settlements(peer) == [REQUEUE] * 2


def run_jobs(peer: QueuePeer, _: list[object]) -> None:
    with tanda.Jobs(f"http://{peer.address}") as jobs:
        jobs.define("a")(lambda job: None)
        jobs.run()


def run_async_jobs(peer: QueuePeer, _: list[object]) -> None:
    async def handle(job: tanda.AsyncJob) -> None:
        pass

    async def main() -> None:
        async with tanda.AsyncJobs(f"http://{peer.address}") as jobs:
            jobs.define("a")(handle)
            await jobs.run()

    asyncio.run(main())


@pytest.mark.parametrize("run", [run_blocking, run_asyncio, run_jobs, run_async_jobs])
def test_a_signal_that_another_thread_receives_stops_the_workers(
    run: Callable[..., None], monkeypatch: pytest.MonkeyPatch
) -> None:
    def is_waiting() -> bool:
        name = sys._current_frames()[threading.main_thread().ident].f_code.co_name
        return name in ("wait", "join", "_wait_for_tstate_lock", "select")

    def send_signal() -> None:
        until(is_waiting)
        signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
        outcomes.append(stopped.wait(TIMEOUT))
        if not stopped.is_set():
            signal.pthread_kill(threading.main_thread().ident, signal.SIGTERM)

    # The workers of named jobs then have no queue, and wait only for the signal.
    for kind in (tanda.Jobs, tanda.AsyncJobs):
        plan = lambda self, options, plan=kind._worker_arguments: ([], *plan(self, options)[1:])
        monkeypatch.setattr(kind, "_worker_arguments", plan)
    stopped, outcomes = threading.Event(), []
    with queue_peer() as peer, meanwhile(send_signal):
        run(peer, [])
        stopped.set()
    assert outcomes == [True]


def test_a_signal_handler_can_stop_a_worker_that_is_being_stopped() -> None:
    def interrupt(frame: Any, event: str, _: object) -> None:
        if event == "call" and frame.f_code.co_name == "notify_all":
            sys.setprofile(None)
            worker.stop()
            nested.append(True)

    def stop() -> None:
        sys.setprofile(interrupt)
        worker.stop()

    jobs, nested = tanda.Jobs(), []
    jobs.define("a")(lambda job: None)
    worker = jobs._create_worker({})
    threading.Thread(target=stop, daemon=True).start()
    until(lambda: nested)


@pytest.mark.parametrize("run", [run_blocking, run_asyncio])
def test_a_failed_worker_stops_the_others(run: Callable[..., None]) -> None:
    with (
        queue_peer() as peer,
        meanwhile(lambda: peer.end_subscription(1)),
        pytest.raises(tanda.ServerError, match="QUEUE_NOT_FOUND"),
    ):
        run(peer, [])
    assert [it.connection for it in peer.of(Op.CANCEL_CONSUME)] == [0]


def test_a_process_that_a_handler_forks_can_be_terminated() -> None:
    program = """
import os, signal
from tanda._signals import ExitOnSignals, StopSignals

with ExitOnSignals(), StopSignals(print):
    if (child := os.fork()) == 0:
        signal.raise_signal(signal.SIGTERM)
        os._exit(0)
    print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"""
    source = Path(tanda.__file__).parents[1]
    output = subprocess.check_output([sys.executable, "-c", program], cwd=source, text=True)
    assert int(output) == -signal.SIGTERM


def test_a_list_of_workers_is_refused() -> None:
    with pytest.raises(tanda.InvalidArgumentError, match="each Worker as an argument"):
        fila.run_workers([])
