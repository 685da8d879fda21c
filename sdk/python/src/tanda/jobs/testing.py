"""Replaces the broker in tests. It simulates neither time, retries, `unique` nor fairness.

with FakeJobs(jobs) as fake:
    sign_up("ada@example.com")
    assert [(it.name, it.args) for it in fake.sent] == [("welcome", {"to": "ada@example.com"})]
    fake.drain()
"""

import asyncio
import builtins
import contextvars
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, NoReturn, Self
from uuid import UUID, uuid4

from .._arguments import Duration, Key
from .._errors import ManagementError, TandaError
from ..fila import Message, Receipt
from ..fila._failure import describe
from ..fila._handler import run_async, run_blocking
from ..fila.testing import AsyncFakeDelivery, FakeDelivery, Settlement
from ..management import JobBatch
from ._asyncio import AsyncJobs
from ._batch import Batch
from ._blocking import Jobs
from ._control import JobState, StoredJob
from ._dispatcher import Dispatcher
from ._fake_batch import FakeBatch
from ._format import APPLICATION_HEADER, NAME_HEADER, Handle
from ._named_batch import BatchId
from ._schedules import Existing, ScheduleEntry, ScheduleList, conflict_of
from ._spec import Spec

__all__ = ["AsyncFakeJobs", "FakeJobs", "RecordedJob"]

_MAX_FURTHER_RUNS = 10_000


@dataclass
class RecordedJob:
    """A job that the fake has received."""

    name: str
    tenant: str
    args: dict[str, Any]
    """The arguments as the handler gets them, after encoding and decoding."""
    message: Message = field(repr=False)
    """Has the queue, the delay and the headers."""
    state: JobState = "waiting"
    id: UUID = field(default_factory=uuid4, compare=False)
    error: str | None = None
    """Why the job has failed."""


class _Broker:
    """Stands in for the sender and the control of a `Jobs`."""

    def __init__(self, specs: dict[tuple[str, str], Spec]) -> None:
        self.sent: list[RecordedJob] = []
        self.schedules: dict[str, RecordedJob] = {}
        self._specs = specs
        self._dead_letters: dict[UUID, RecordedJob] = {}
        """For each failed job, its copy that a handler of `NAME.dlq` gets."""
        self._forgotten: set[UUID] = set()
        """The jobs whose idempotency keys are free again."""
        self._batches: dict[BatchId, FakeBatch] = {}
        self._by_final_job: dict[UUID, FakeBatch] = {}

    def spec(self, message: Message) -> Spec:
        name = (message.headers or {}).get(NAME_HEADER, "")
        if (spec := self._specs.get((message.queue, name))) is None:
            raise LookupError(f"the queue {message.queue!r} has no job {name!r}; define it first")
        return spec

    def send(self, message: Message) -> Receipt:
        key = message.idempotency_key
        if key is not None and (first := self._find(message.queue, key)):
            return Receipt(first.id.bytes, True)
        self.sent.append(job := self._record(message))
        return Receipt(job.id.bytes, False)

    def send_each(self, messages: builtins.list[Message]) -> builtins.list[Receipt | Exception]:
        def attempt(message: Message) -> Receipt | Exception:
            try:
                return self.send(message)
            except (LookupError, TypeError) as error:
                return error

        return [attempt(it) for it in messages]

    def send_batch(self, batch: Batch) -> JobBatch:
        key = BatchId(batch.queue, batch.tenant, batch.name)
        known, start = self._batches.get(key), len(self.sent)
        originals = {it.id for it in map(self.send, batch.messages) if it.duplicate}
        new = self.sent[start:]
        if known is None or (new and known.counts().state in ("finished", "failed")):
            known = self._batches[key] = FakeBatch(key)
        known.jobs += new
        originals -= {it.id for it in known.jobs}
        if lost := [it for it in self.sent if it.id in originals and it.state != "completed"]:
            text = f"a job of the batch {batch.name!r} is a duplicate of the job {lost[0].id}"
            cause = "which has not completed and is not in this batch"
            raise ManagementError(f"{text}, {cause}", 409, "batch_duplicate")
        if known.is_cancelled:
            known.cancel()
        elif batch.then and not known.final:
            self.send(batch.then)
            known.final, known.always = self.sent[-1], batch.always
            self._by_final_job[known.final.id] = known
        return replace(known.counts(), changed=not known.is_cancelled)

    def batch_counts(self, batch: BatchId) -> JobBatch | None:
        return known.counts() if (known := self._batches.get(batch)) else None

    def cancel_batch(self, batch: BatchId) -> bool:
        return self._batches.setdefault(batch, FakeBatch(batch)).cancel()

    def fail(self, job: RecordedJob, error: str) -> None:
        job.state, job.error = "failed", error
        source = job.message.queue
        headers = dict(job.message.headers or {})
        headers["x-dead-letter-reason"] = "rejected"
        headers |= {"x-dead-letter-source": source, "x-dead-letter-error": error}
        spec = self._specs.get((f"{source}.dlq", headers[NAME_HEADER]))
        if spec and spec.has_handler:
            message = replace(job.message, queue=spec.queue, headers=headers)
            self._dead_letters[job.id] = replace(job, message=message, state="waiting")

    def waiting(self) -> Iterator[RecordedJob]:
        """Yield each waiting job and then its dead letter, also those that arrive meanwhile."""
        for job in self.sent:
            batch = self._by_final_job.get(job.id)
            if job.state == "waiting" and (batch is None or batch.release_final_job()):
                yield job
            letter = self._dead_letters.get(job.id)
            if job.state == "failed" and letter and letter.state == "waiting":
                yield letter

    def apply_queues(self) -> None:
        pass

    def schedule(self, entry: ScheduleEntry) -> None:
        name, job = entry.name, self._record(entry.message)
        old = self.schedules.get(name)
        if (
            old
            and old.message.queue == job.message.queue
            and (conflict := conflict_of(_existing(name, old), entry))
        ):
            text = f"the schedule {name!r} {conflict}; use another name"
            raise ManagementError(text, 409, "schedule_taken")
        self.schedules[name] = job

    def set_schedules(self, declared: ScheduleList) -> builtins.list[str]:
        obsolete = declared.obsolete(_existing(*it) for it in self.schedules.items())
        jobs = {name: self._record(it.message) for name, it in declared.entries.items()}
        for it in obsolete:
            del self.schedules[it.name]
        self.schedules.update(jobs)
        return [it.name for it in obsolete]

    def status(self, handle: str) -> JobState:
        queue, _, key = Handle.parse(handle)
        return job.state if (job := self._find(queue, key)) else "unknown"

    def cancel(self, handle: str, force: bool, forget_key: bool) -> bool:
        queue, _, key = Handle.parse(handle)
        if (job := self._find(queue, key)) is None or job.state not in ("waiting", "failed"):
            return False
        job.state = "cancelled"
        if forget_key:
            self._forgotten.add(job.id)
        return True

    def list(self, spec: Spec, failed: bool, tenant: Key | None, limit: int) -> list[StoredJob]:
        return [
            StoredJob(it.id, it.name, it.tenant, it.args, it.error)
            for it in self.sent
            if self._dead_letters.get(it.id, it).state != "completed"
            if self.spec(it.message) is spec and it.state == ("failed" if failed else "waiting")
            if tenant is None or it.tenant == str(tenant)
        ][:limit]

    def close(self, timeout: Duration) -> None:
        pass

    def _record(self, message: Message) -> RecordedJob:
        spec, received = self.spec(message), AsyncFakeDelivery(message)
        try:
            args = spec.signature.decode(received.payload)
        except ValueError as error:
            raise TypeError(f"a worker would reject this job {spec.name!r}: {error}") from None
        return RecordedJob(spec.name, received.fairness_key, args, message)

    def _find(self, queue: str, key: Key) -> RecordedJob | None:
        in_queue = (it for it in self.sent if it.message.queue == queue)
        with_key = (it for it in in_queue if it.message.idempotency_key == key)
        return next((it for it in with_key if it.id not in self._forgotten), None)


class _NoHttp:
    """Stands in for the connections of `jobs.management`."""

    def close(self) -> None:
        pass

    def __getattr__(self, name: str) -> NoReturn:
        raise TandaError("a fake has no management client; test this code with a broker")


class _AsyncSender:
    def __init__(self, broker: _Broker) -> None:
        self._broker = broker

    async def send(self, message: Message) -> Receipt:
        return self._broker.send(message)

    async def send_batch(self, batch: Batch) -> JobBatch:
        return self._broker.send_batch(batch)

    async def in_thread(self, function: Callable[..., object], *args: object) -> object:
        return function(*args)

    async def close(self, timeout: Duration) -> None:
        pass


class _Fake:
    def __init__(self, jobs: Jobs | AsyncJobs) -> None:
        self._jobs = jobs
        self._broker = _Broker(jobs._specs)
        self.sent = self._broker.sent
        """The jobs in the order of their sends, including those that have run."""
        self.schedules = self._broker.schedules
        """The job of each schedule, by the schedule's name."""

    def __enter__(self) -> Self:
        sender = self._broker if isinstance(self._jobs, Jobs) else _AsyncSender(self._broker)
        parts = {"_sender": sender, "_control": self._broker, "_worker_arguments": _refuse_worker}
        self._real = {name: getattr(self._jobs, name) for name in parts}
        vars(self._jobs).update(parts)
        self._management = self._jobs._queues._management
        self._real_http = self._management._http
        vars(self._management).update(_http=_NoHttp())
        return self

    def __exit__(self, *_: object) -> None:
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
            if (spec := self._broker.spec(job.message)).has_handler:
                yield job, Dispatcher(spec.queue, [spec], self._jobs._middleware, self._jobs._runs)


class FakeJobs(_Fake):
    """Inside its `with` block, `jobs` records its sends and needs no broker."""

    def __init__(self, jobs: Jobs) -> None:
        super().__init__(jobs)

    def drain(self) -> None:
        """Run each waiting job once on this thread, and then the jobs that it has sent.

        A handler's error fails its job and ends the call. The next call runs the job's handler on
        `NAME.dlq`, if it has one, and the postponed jobs. A declared job never runs, and a final
        job waits for its batch. The call fails after 10,000 runs of jobs that were sent during it.
        """
        for job, dispatcher in self._waiting():
            delivery = FakeDelivery(job.message)
            with _running(self._broker, job, delivery):
                contextvars.copy_context().run(run_blocking, dispatcher.handle, delivery)


class AsyncFakeJobs(_Fake):
    """`FakeJobs` for an `AsyncJobs`. It also uses a plain `with` block."""

    def __init__(self, jobs: AsyncJobs) -> None:
        super().__init__(jobs)

    async def drain(self) -> None:
        """See `FakeJobs.drain`. Each job runs in its own task."""
        for job, dispatcher in self._waiting():
            delivery = AsyncFakeDelivery(job.message)
            with _running(self._broker, job, delivery):
                await asyncio.create_task(run_async(dispatcher.handle_async, delivery))


@contextmanager
def _running(
    broker: _Broker, job: RecordedJob, delivery: FakeDelivery | AsyncFakeDelivery
) -> Iterator[None]:
    delivery.id, job.state = job.id, "running"
    try:
        yield
    except BaseException as error:
        broker.fail(job, describe(error))
        raise
    if job.state != "running":  # Its batch was cancelled meanwhile.
        return
    match delivery.settlement:
        case None | Settlement(action="ack"):
            job.state = "completed"
        case Settlement(action="reject", error=reason):
            broker.fail(job, reason)
        case _:
            job.state = "waiting"


def _existing(name: str, job: RecordedJob) -> Existing:
    application = (job.message.headers or {}).get(APPLICATION_HEADER)
    return Existing(job.message.queue, name, application, job.name, job.tenant)


def _refuse_worker(_: object) -> NoReturn:
    raise TandaError("a fake has replaced the broker; call its `drain` instead of a worker")
