"""Runs one Fila worker for each queue, once the broker is up."""

import asyncio
import os
import threading
from collections.abc import Hashable, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Any, Self, TypedDict

from .. import fila
from .._arguments import Duration, to_seconds
from .._errors import ManagementError, TandaError
from .._log import Log
from ._dispatcher import Dispatcher
from ._queues import MAX_AGE, Queues, is_missing_queue
from ._roster import Member, Roster
from ._sender import AsyncSender, Sender
from ._spec import BaseDefinition

_FIRST_DELAY, _LONGEST_DELAY = 0.1, 5


class WorkerOptions(TypedDict, total=False):
    """The keyword arguments of `run` and `start`."""

    concurrency: int
    """The most jobs that run at a time, for each queue. Default 8."""
    queues: Sequence[str] | None
    """The queues to work on; by default, those of all definitions."""
    only: Sequence[BaseDefinition[Any]] | None
    """The definitions to run. Other jobs go to another worker of this client, or are postponed."""
    timeout: Duration | None
    """How long a handler may run before its attempt fails, unless its definition has a timeout."""
    grace: Duration
    """How long running handlers may continue after a stop. Default 30."""
    throttles: Sequence[fila.Throttle]


class _BaseWorker[W: (fila.Worker, fila.AsyncWorker)]:
    _workers: list[W]

    def __init__(
        self,
        connection: Hashable,
        dispatchers: list[Dispatcher],
        queues: Queues,
        roster: Roster,
        work: dict[str, Any],
    ) -> None:
        self._members = [Member(it, connection) for it in dispatchers]
        self._roster = roster
        self._queues = queues
        self._work = work
        self._workers = []
        self._grace: float | None = None
        self._delay = _FIRST_DELAY / 2
        self._error: Exception | None = None
        self._log = Log()
        for member in self._members:
            roster.add(member)

    def _stop_workers(self, grace: Duration | None = None) -> None:
        if grace is not None:
            self._grace = to_seconds("grace", grace)
        for member in self._members:
            self._roster.remove(member)
        for worker in self._workers:
            worker.stop(self._grace)

    def _work_options(self, member: Member) -> dict[str, Any]:
        return self._work | {"_planner": partial(self._roster.plan, member)}

    def _retry_delay(self, error: TandaError) -> float:
        # A proxy can answer with any status while the broker restarts.
        is_of_proxy = (
            isinstance(error, ManagementError) and not error.code and error.status not in (401, 403)
        )
        if not (error.retryable or is_of_proxy):
            raise error
        self._log.warning("waiting for the broker: %s", error)
        self._delay = min(2 * self._delay, _LONGEST_DELAY)
        return self._delay

    def _configure(self, dispatcher: Dispatcher) -> None:
        dispatcher.configure(self._queues.ensure(dispatcher.queue, monotonic()))

    def _refresh(self) -> None:
        """An operator may change a queue's `max-attempts`."""
        for dispatcher in (it.dispatcher for it in self._members):
            with suppress(TandaError):
                dispatcher.configure(self._queues.settings(dispatcher.queue, monotonic()))

    def _on_error(self, error: Exception) -> None:
        self._log.error("the worker has stopped: %s", error)
        self._error = error


class Worker(_BaseWorker[fila.Worker]):
    """The workers of a `Jobs`. Leaving its `with` block stops them, and waits."""

    def __init__(
        self,
        sender: Sender,
        dispatchers: list[Dispatcher],
        queues: Queues,
        roster: Roster,
        work: dict[str, Any],
    ) -> None:
        super().__init__(os.getpid(), dispatchers, queues, roster, work)
        self._sender = sender
        self._stopping = threading.Event()
        self._was_stopped = False
        self._thread = threading.Thread(target=self._run, name="tanda-jobs", daemon=True)

    def stop(self, grace: Duration | None = None) -> None:
        """Begin a graceful shutdown without blocking; see `fila.Worker.stop`."""
        self._stop_workers(grace)
        # A signal handler can interrupt `set`, whose lock is not reentrant.
        if not self._was_stopped:
            self._was_stopped = True
            self._stopping.set()

    def wait(self) -> None:
        """Wait until the worker has stopped. Raise any error that has stopped it."""
        self._thread.join()
        for worker in self._workers:
            with suppress(TandaError):
                worker.wait()
        for worker in self._workers:
            worker.wait()
        if self._error:
            raise self._error

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.wait()

    def _run(self) -> None:
        try:
            while len(self._workers) < len(self._members) and not self._stopping.is_set():
                try:
                    member = self._members[len(self._workers)]
                    self._workers.append(worker := self._subscribe(member))
                    member.worker = worker._inner
                    worker._on_failure(self.stop)
                except TandaError as error:
                    self._stopping.wait(self._retry_delay(error))
            while not self._stopping.wait(MAX_AGE):
                self._refresh()
        except Exception as error:  # noqa: BLE001 - `wait` raises it.
            self._on_error(error)
        finally:
            self._stop_workers()

    def _subscribe(self, member: Member) -> fila.Worker:
        dispatcher, options = member.dispatcher, self._work_options(member)
        self._configure(dispatcher)
        consumer = self._sender.client().consumer
        try:
            return consumer.work(dispatcher.queue, dispatcher.handle, **options)
        except TandaError as error:
            if not is_missing_queue(error):
                raise
        self._queues.create(dispatcher.queue)
        return consumer.work(dispatcher.queue, dispatcher.handle, **options)


class AsyncWorker(_BaseWorker[fila.AsyncWorker]):
    """The workers of an `AsyncJobs`. Leaving its `async with` block stops them, and waits."""

    def __init__(
        self,
        sender: AsyncSender,
        dispatchers: list[Dispatcher],
        queues: Queues,
        roster: Roster,
        work: dict[str, Any],
    ) -> None:
        super().__init__(asyncio.get_running_loop(), dispatchers, queues, roster, work)
        self._sender = sender
        self._task = asyncio.create_task(self._run(), name="tanda-jobs")

    def stop(self, grace: Duration | None = None) -> None:
        """Begin a graceful shutdown; see `fila.AsyncWorker.stop`."""
        self._stop_workers(grace)
        if not self._task.cancelling():
            self._task.cancel()

    async def wait(self) -> None:
        """Wait until the worker has stopped. Raise any error that has stopped it."""
        await asyncio.wait([self._task])
        for worker in self._workers:
            with suppress(TandaError):
                await worker.wait()
        for worker in self._workers:
            await worker.wait()
        if self._error:
            raise self._error

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.stop()
        await self.wait()

    async def _run(self) -> None:
        try:
            while len(self._workers) < len(self._members):
                try:
                    member = self._members[len(self._workers)]
                    self._workers.append(worker := await self._subscribe(member))
                    member.worker = worker
                    worker._on_failure(self.stop)
                except TandaError as error:
                    await asyncio.sleep(self._retry_delay(error))
            while True:
                await asyncio.sleep(MAX_AGE)
                await self._sender.in_thread(self._refresh)
        except Exception as error:  # noqa: BLE001 - `wait` raises it.
            self._on_error(error)
        finally:
            self._stop_workers()

    async def _subscribe(self, member: Member) -> fila.AsyncWorker:
        dispatcher, options = member.dispatcher, self._work_options(member)
        await self._sender.in_thread(self._configure, dispatcher)
        consumer = (await self._sender.client()).consumer
        try:
            return await consumer.work(dispatcher.queue, dispatcher.handle_async, **options)
        except TandaError as error:
            if not is_missing_queue(error):
                raise
        await self._sender.in_thread(self._queues.create, dispatcher.queue)
        return await consumer.work(dispatcher.queue, dispatcher.handle_async, **options)
