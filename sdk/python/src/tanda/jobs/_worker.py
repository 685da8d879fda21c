"""Runs one Fila worker for each queue, once the broker is up."""

import asyncio
import threading
from collections.abc import Sequence
from contextlib import suppress
from time import monotonic
from typing import Any, Generic, Self, TypedDict, TypeVar

from .. import fila
from .._arguments import Duration, to_seconds
from .._errors import ManagementError, TandaError
from .._log import Log
from ._dispatcher import Dispatcher
from ._queues import MAX_AGE, Queues, is_missing_queue
from ._sender import AsyncSender, Sender
from ._spec import BaseDefinition

W = TypeVar("W", fila.Worker, fila.AsyncWorker)

_FIRST_DELAY, _LONGEST_DELAY = 0.1, 5


class WorkerOptions(TypedDict, total=False):
    """The keyword arguments of `run` and `start`."""

    concurrency: int
    """The most jobs that run at a time, for each queue. Default 8."""
    queues: Sequence[str] | None
    """The queues to work on; by default, those of all definitions."""
    only: Sequence[BaseDefinition[Any]] | None
    """The definitions to run. The worker postpones the other jobs of their queues."""
    timeout: Duration | None
    """How long a handler may run before it is cancelled and its attempt fails."""
    grace: Duration
    """How long running handlers may continue after a stop. Default 30."""
    throttles: Sequence[fila.Throttle]


class _Supervisor(Generic[W]):
    def __init__(self, dispatchers: list[Dispatcher], queues: Queues, work: dict[str, Any]) -> None:
        self._dispatchers = dispatchers
        self._queues = queues
        self._work = work
        self._workers: list[W] = []
        self._grace: float | None = None
        self._delay = _FIRST_DELAY / 2
        self._error: Exception | None = None
        self._log = Log()

    def _stop_workers(self, grace: Duration | None = None) -> None:
        if grace is not None:
            self._grace = to_seconds("grace", grace)
        for worker in self._workers:
            worker.stop(self._grace)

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
        for dispatcher in self._dispatchers:
            with suppress(TandaError):
                dispatcher.configure(self._queues.settings(dispatcher.queue, monotonic()))

    def _on_error(self, error: Exception) -> None:
        self._log.error("the worker has stopped: %s", error)
        self._error = error


class Worker(_Supervisor[fila.Worker]):
    """The workers of a `Jobs`. Leaving its `with` block stops them, and waits."""

    def __init__(
        self, sender: Sender, dispatchers: list[Dispatcher], queues: Queues, work: dict[str, Any]
    ) -> None:
        super().__init__(dispatchers, queues, work)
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
            while len(self._workers) < len(self._dispatchers) and not self._stopping.is_set():
                try:
                    self._workers.append(self._subscribe(self._dispatchers[len(self._workers)]))
                    self._workers[-1]._on_failure(self.stop)
                except TandaError as error:
                    self._stopping.wait(self._retry_delay(error))
            while not self._stopping.wait(MAX_AGE):
                self._refresh()
        except Exception as error:  # noqa: BLE001 - `wait` raises it.
            self._on_error(error)
        finally:
            self._stop_workers()

    def _subscribe(self, dispatcher: Dispatcher) -> fila.Worker:
        self._configure(dispatcher)
        consumer = self._sender.client().consumer
        try:
            return consumer.work(dispatcher.queue, dispatcher.handle, **self._work)
        except TandaError as error:
            if not is_missing_queue(error):
                raise
        self._queues.create(dispatcher.queue)
        return consumer.work(dispatcher.queue, dispatcher.handle, **self._work)


class AsyncWorker(_Supervisor[fila.AsyncWorker]):
    """The workers of an `AsyncJobs`. Leaving its `async with` block stops them, and waits."""

    def __init__(
        self,
        sender: AsyncSender,
        dispatchers: list[Dispatcher],
        queues: Queues,
        work: dict[str, Any],
    ) -> None:
        super().__init__(dispatchers, queues, work)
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
            while len(self._workers) < len(self._dispatchers):
                try:
                    dispatcher = self._dispatchers[len(self._workers)]
                    self._workers.append(await self._subscribe(dispatcher))
                    self._workers[-1]._on_failure(self.stop)
                except TandaError as error:
                    await asyncio.sleep(self._retry_delay(error))
            while True:
                await asyncio.sleep(MAX_AGE)
                await self._sender.in_thread(self._refresh)
        except Exception as error:  # noqa: BLE001 - `wait` raises it.
            self._on_error(error)
        finally:
            self._stop_workers()

    async def _subscribe(self, dispatcher: Dispatcher) -> fila.AsyncWorker:
        await self._sender.in_thread(self._configure, dispatcher)
        consumer = (await self._sender.client()).consumer
        try:
            return await consumer.work(dispatcher.queue, dispatcher.handle_async, **self._work)
        except TandaError as error:
            if not is_missing_queue(error):
                raise
        await self._sender.in_thread(self._queues.create, dispatcher.queue)
        return await consumer.work(dispatcher.queue, dispatcher.handle_async, **self._work)
