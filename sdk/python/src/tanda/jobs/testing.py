"""Replaces the broker in tests. It simulates neither time, retries, `unique` nor fairness.

with FakeJobs(jobs) as fake:
    sign_up("ada@example.com")
    assert [(it.name, it.args) for it in fake.sent] == [("welcome", {"to": "ada@example.com"})]
    fake.drain()
"""

import asyncio
import builtins
import contextvars
import copy
from collections.abc import Callable, Iterator
from functools import partial
from typing import NoReturn, Self

from .._arguments import Duration
from .._errors import TandaError
from ..fila import Message, Receipt
from ..fila._handler import run_async, run_blocking
from ..fila.testing import AsyncFakeDelivery, FakeDelivery
from ..management import JobBatch
from ._asyncio import AsyncJobs
from ._batch import Batch
from ._blocking import Jobs
from ._dispatcher import Dispatcher
from ._fake_broker import FakeBroker
from ._fake_continuations import FakeContinuations
from ._fake_job import RecordedJob
from ._fake_reports import FakeReports
from ._fake_run import FakeRun
from ._spec import BaseDefinition, Spec, spec_of

__all__ = ["AsyncFakeJobs", "FakeJobs", "RecordedJob"]

_MAX_FURTHER_RUNS = 10_000


class _NoHttp:
    """Stands in for the connections of `jobs.management`."""

    def close(self) -> None:
        pass

    def __getattr__(self, name: str) -> NoReturn:
        raise TandaError("a fake has no management client; test this code with a broker")


class _AsyncSender:
    def __init__(self, broker: FakeBroker) -> None:
        self._broker = broker

    async def send(self, message: Message) -> Receipt:
        return self._broker.send(message)

    async def send_batch(self, batch: Batch) -> JobBatch:
        return self._broker.send_batch(batch)

    async def in_thread(self, function: Callable[..., object], *args: object) -> object:
        return function(*args)

    async def close(self, timeout: Duration) -> None:
        pass


class _AsyncWatcher:
    def __init__(self, reports: FakeReports) -> None:
        self.subscribe = reports.subscribe
        self._reports = reports

    async def close(self) -> None:
        self._reports.close()


class _Fake:
    def __init__(self, jobs: Jobs | AsyncJobs) -> None:
        self._jobs = jobs
        self._broker = FakeBroker(jobs._specs)
        self._continuations = FakeContinuations(self._broker)
        self._reports = FakeReports(self._broker, self._continuations.by_parent)
        self._replacements: dict[Spec, Spec] = {}
        self.sent = self._broker.sent
        """The jobs in the order of their sends, including those that have run."""
        self.schedules = self._broker.schedules
        """The job of each schedule, by the schedule's name."""

    def define(self, definition: BaseDefinition[...], handler: Callable[..., object]) -> None:
        """Let `drain` run a job with this handler, such as a job that another program runs.

        The arguments and the result still travel by the definition's annotations.
        """
        spec = spec_of("the definition", definition)
        self._replacements[spec] = replacement = copy.copy(spec)
        replacement.handler, replacement.has_handler = handler, True

    def __enter__(self) -> Self:
        is_blocking = isinstance(self._jobs, Jobs)
        parts = {
            "_sender": self._broker if is_blocking else _AsyncSender(self._broker),
            "_control": self._broker,
            "_reports": self._reports,
            "_watcher": self._reports if is_blocking else _AsyncWatcher(self._reports),
            "_continuation_routes": self._continuations,
            "_worker_arguments": _refuse_worker,
        }
        self._real = {name: getattr(self._jobs, name) for name in parts}
        vars(self._jobs).update(parts)
        self._management = self._jobs._queues._management
        self._real_http = self._management._http
        vars(self._management).update(_http=_NoHttp())
        return self

    def __exit__(self, *_: object) -> None:
        self._reports.close()
        vars(self._jobs).update(self._real)
        self._management._http = self._real_http

    def _waiting(self) -> Iterator[tuple[RecordedJob, Dispatcher]]:
        limit = len(builtins.list(self._broker.waiting())) + _MAX_FURTHER_RUNS
        for runs, job in enumerate(self._broker.waiting()):
            if runs == limit:
                raise TandaError(
                    f"`drain` has run {_MAX_FURTHER_RUNS:,} jobs that other jobs sent, and the job "
                    f"{job.name!r} is still waiting; the fake ignores delays, so give a job that "
                    "sends itself a condition that ends it"
                )
            defined = self._broker.spec(job.message)
            if (spec := self._replacements.get(defined, defined)).has_handler:
                yield job, self._jobs._connected_dispatcher(spec.queue, [spec])


class FakeJobs(_Fake):
    """Inside its `with` block, `jobs` records its sends and needs no broker."""

    def __init__(self, jobs: Jobs) -> None:
        super().__init__(jobs)

    def drain(self) -> None:
        """Run each waiting job once on this thread, and then the jobs that it has sent.

        A handler's error fails its job and ends the call. The next call runs the job's
        `on_dead_letter` job, its handler on `NAME.dlq`, and the postponed jobs. A declared job
        runs only after `define`, and a final job waits for its batch. The call fails after 10,000
        runs of jobs that were sent during it.
        """
        for job, dispatcher in self._waiting():
            delivery = FakeDelivery(job.message)
            with FakeRun(self._broker, job, delivery, delivery.cancelled.set):
                contextvars.copy_context().run(run_blocking, dispatcher.handle, delivery)


class AsyncFakeJobs(_Fake):
    """`FakeJobs` for an `AsyncJobs`. It also uses a plain `with` block."""

    def __init__(self, jobs: AsyncJobs) -> None:
        super().__init__(jobs)

    async def drain(self) -> None:
        """See `FakeJobs.drain`. Each job runs in its own task."""
        for job, dispatcher in self._waiting():
            await asyncio.create_task(self._run(job, dispatcher))

    async def _run(self, job: RecordedJob, dispatcher: Dispatcher) -> None:
        delivery, task = AsyncFakeDelivery(job.message), asyncio.current_task()
        assert task
        interrupt = partial(task.get_loop().call_soon_threadsafe, task.cancel)
        if job.state == "waiting":  # Another task may have cancelled it since the last step.
            with FakeRun(self._broker, job, delivery, interrupt):
                await run_async(dispatcher.handle_async, delivery)


def _refuse_worker(_: object) -> NoReturn:
    raise TandaError("a fake has replaced the broker; call its `drain` instead of a worker")
