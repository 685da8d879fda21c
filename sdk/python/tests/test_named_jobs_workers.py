"""Workers of one client that share a queue."""

import asyncio
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

import pytest
from peer import TIMEOUT, until
from queue_peer import QueuePeer, queue_peer

import tanda
from tanda._portal import Portal
from tanda.fila._wire import Op
from tanda.jobs._queues import Queues, QueueSettings
from tanda.management._http import decode_record

REQUEUE = b"tanda:requeue"
SETTINGS = decode_record(QueueSettings, {})


class App:
    """Has the jobs `a` and `b`, whose handlers wait for `finish` or their cancellation."""

    def __init__(self, peer: QueuePeer, portal: Portal | None) -> None:
        self.peer = peer
        self.runs: list[Any] = []
        self.finish: dict[str, threading.Event] = defaultdict(threading.Event)
        self._portal = portal
        self.jobs: Any = (tanda.AsyncJobs if portal else tanda.Jobs)(addresses=peer.address)
        self._definitions: dict[str, Any] = {}
        for name in "ab":
            self.define(name)

    def define(self, name: str, **options: Any) -> None:
        handler = self._handle if self._portal else self._handle_blocking
        self._definitions[name] = self.jobs.define(name, **options)(handler)

    def call(self, method: Callable[..., Any], **options: Any) -> Any:
        async def on_loop() -> Any:
            result = method(**options)
            return await result if asyncio.iscoroutine(result) else result

        return self._portal.run(on_loop()) if self._portal else method(**options)

    def start(self, names: str, *, wait: bool = True, **options: Any) -> Any:
        only = [self._definitions[it] for it in names]
        count = len(self.peer.consumers)
        worker = self.call(self.jobs.start, only=only, **{"grace": 0, **options})
        until(lambda: not wait or (worker._workers and len(self.peer.consumers) > count))
        return worker

    def settlements(self) -> list[bytes]:
        return [it.subject or b"ack" for it in self.peer.of(Op.ACK, Op.NACK)]

    def _handle_blocking(self, job: tanda.Job) -> None:
        self.runs.append(job)
        until(lambda: self.finish[job.name].is_set() or job.delivery.cancelled.is_set())

    async def _handle(self, job: tanda.AsyncJob) -> None:
        self.runs.append(job)
        while not self.finish[job.name].is_set():
            await asyncio.sleep(0.01)


@pytest.fixture(params=[False, True], ids=["blocking", "asyncio"])
def app(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[App]:
    monkeypatch.setattr(Queues, "_read", lambda *_: SETTINGS)
    portal = Portal(print) if request.param else None
    with queue_peer() as peer:
        yield (app := App(peer, portal))
        app.call(app.jobs.close)
    if portal:
        portal.close(asyncio.sleep(0))


def test_the_worker_with_the_handler_applies_its_limits(
    app: App, caplog: pytest.LogCaptureFixture
) -> None:
    app.start("a", concurrency=3)
    app.start("b", concurrency=1, timeout=0.05)
    for _ in range(3):
        app.peer.deliver_named(0, "b")
    until(lambda: len(app.settlements()) == 3)
    assert all(b"time limit of 0.05 s" in it for it in app.settlements())
    assert len([it for it in caplog.messages if "failed on the job 'b'" in it]) == 3


def test_a_job_that_waits_for_its_worker_delays_no_other_delivery(app: App) -> None:
    app.start("a", concurrency=1)
    app.start("b", concurrency=4)
    for _ in range(4):
        app.peer.deliver_named(1, "a")
    app.peer.deliver_named(0, "b")
    until(lambda: len(app.runs) == 2)
    assert sorted(it.name for it in app.runs) == ["a", "b"]
    assert app.peer.of(Op.CREDIT) == []
    app.finish["a"].set()
    until(lambda: app.settlements() == [b"ack"] * 4)


def test_a_stop_affects_only_the_jobs_of_its_own_handlers(app: App) -> None:
    first = app.start("a", concurrency=1, grace=TIMEOUT)
    app.start("b", concurrency=2)
    for consumer, name in (1, "a"), (1, "a"), (0, "b"):
        app.peer.deliver_named(consumer, name)
    until(lambda: len(app.runs) == 2)
    app.call(first.stop)
    until(lambda: app.settlements() == [REQUEUE])
    app.finish["a"].set()
    app.call(first.wait)
    assert app.settlements() == [REQUEUE, b"ack"]
    app.finish["b"].set()
    until(lambda: app.settlements() == [REQUEUE, b"ack", b"ack"])
    app.peer.deliver_named(1, "a")
    until(lambda: app.settlements()[-1].startswith(b"tanda:postpone:"))
    assert [it.delivery.cancel_cause for it in app.runs] == [None, None]


def test_a_job_waits_for_a_worker_that_is_starting(
    app: App, monkeypatch: pytest.MonkeyPatch
) -> None:
    app.start("a", concurrency=2)
    may_subscribe = threading.Event()
    monkeypatch.setattr(Queues, "_read", lambda *_: may_subscribe.wait(TIMEOUT) and SETTINGS)
    app.start("b", wait=False)
    app.finish["b"].set()
    for name in "ba":
        app.peer.deliver_named(0, name)
    until(lambda: app.runs)
    may_subscribe.set()
    until(app.settlements)
    assert app.settlements() == [b"ack"]


def test_only_a_worker_with_other_handlers_warns(
    app: App, caplog: pytest.LogCaptureFixture
) -> None:
    stopped = app.start("b")
    app.call(stopped.stop)
    app.start("a")
    app.start("a")
    assert caplog.messages == []
    app.start("ab")
    [warning] = caplog.messages
    assert "'jobs'" in warning
    assert "another queue" in warning


@pytest.mark.parametrize("of_worker", [None, 0.01, TIMEOUT])
def test_a_definitions_timeout_overrides_the_workers(app: App, of_worker: float | None) -> None:
    app.define("c", timeout=timedelta(milliseconds=50))
    app.start("c", timeout=of_worker)
    app.peer.deliver_named(0, "c")
    until(app.settlements)
    assert app.settlements() == [b"TimeoutError: the handler exceeded its time limit of 0.05 s"]


def test_a_definitions_timeout_applies_to_no_other_job(app: App) -> None:
    app.define("c", timeout=0.05)
    app.start("ac")
    for name in "ac":
        app.peer.deliver_named(0, name)
    until(app.settlements)
    app.finish["a"].set()
    until(lambda: len(app.settlements()) == 2)
    assert app.settlements()[1] == b"ack"


@pytest.mark.parametrize("timeout", [0, -1, "5", float("nan")])
def test_a_definition_refuses_a_wrong_timeout(app: App, timeout: object) -> None:
    with pytest.raises(tanda.InvalidArgumentError, match="timeout is "):
        app.define("c", timeout=timeout)
