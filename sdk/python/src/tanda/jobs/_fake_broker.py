"""The queues, batches and schedules of the fake."""

import builtins
import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from uuid import UUID

from .._arguments import Duration, Key
from .._errors import InvalidArgumentError, ManagementError
from ..fila import Message, Receipt
from ..fila.testing import AsyncFakeDelivery
from ..management import JobBatch
from ._batch import Batch
from ._control import StoredJob
from ._fake_batch import FakeBatch
from ._fake_job import RecordedJob
from ._format import APPLICATION_HEADER, NAME_HEADER, ON_DEAD_LETTER_HEADER, TRACK_HEADER
from ._named_batch import BatchId
from ._schedules import ScheduleEntry, ScheduleList
from ._spec import Spec


class FakeBroker:
    """Stands in for the sender and the control of a `Jobs`."""

    def __init__(self, specs: dict[tuple[str, str], Spec]) -> None:
        self.sent: list[RecordedJob] = []
        self.schedules: dict[str, RecordedJob] = {}
        self.forgotten: set[UUID] = set()
        """The jobs whose idempotency keys are free again."""
        self.on_change: Callable[[], None] = lambda: None
        self._specs = specs
        self._dead_letters: dict[UUID, RecordedJob] = {}
        """For each failed job, its copy that a handler of `NAME.dlq` gets."""
        self._batches: dict[BatchId, FakeBatch] = {}
        self._by_final_job: dict[UUID, FakeBatch] = {}

    def spec(self, message: Message) -> Spec:
        name = (message.headers or {}).get(NAME_HEADER, "")
        if (spec := self._specs.get((message.queue, name))) is None:
            raise LookupError(f"the queue {message.queue!r} has no job {name!r}; define it first")
        return spec

    def send(self, message: Message) -> Receipt:
        key = message.idempotency_key
        if (
            key is not None
            and (first := self.find(message.queue, key))
            and first.id not in self.forgotten
        ):
            return Receipt(first.id.bytes, True)
        self.sent.append(job := self._record(message))
        return Receipt(job.id.bytes, False)

    def find(self, queue: str, key: Key) -> RecordedJob | None:
        """Return the latest job that has `key` as its idempotency key, or else as its report's."""
        for job in reversed(self.sent):
            own_key = job.message.idempotency_key or job._header(TRACK_HEADER)
            if (job.message.queue, own_key) == (queue, key):
                return job
        return None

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
            known = self._batches[key] = FakeBatch(key, is_open=True)
        known.jobs += new
        originals -= {it.id for it in known.jobs}
        if lost := [it for it in self.sent if it.id in originals and it.state != "completed"]:
            text = f"a job of the batch {batch.name!r} is a duplicate of the job {lost[0].id}"
            cause = "which has not completed and is not in this batch"
            raise ManagementError(f"{text}, {cause}", 409, "batch_duplicate")
        known.is_open = False
        if known.is_cancelled:
            known.cancel()
        elif batch.then and not known.final:
            known.always = batch.always
            self.add_final_job(known, batch.then)
        return replace(known.counts(), changed=not known.is_cancelled)

    def add_final_job(self, batch: FakeBatch, message: Message) -> None:
        batch.final = self._record(message)
        self._by_final_job[batch.final.id] = batch
        self.sent.append(batch.final)

    def batch_counts(self, batch: BatchId) -> JobBatch | None:
        return known.counts() if (known := self._batches.get(batch)) else None

    def cancel_batch(self, batch: BatchId) -> bool:
        is_changed = self._batches.setdefault(batch, FakeBatch(batch)).cancel()
        self.on_change()
        return is_changed

    def fail(self, job: RecordedJob, error: str) -> None:
        job.error, job.state = error, "failed"
        source = job.message.queue
        if (name := job._header(ON_DEAD_LETTER_HEADER)) and not source.endswith(".dlq"):
            self.send(_dead_letter_job(job, name))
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
        job = self._record(entry.message)
        if conflict := _conflict(self.schedules.get(entry.name), job, entry):
            raise ManagementError(conflict, 409, "schedule_taken")
        self.schedules[entry.name] = job

    def set_schedules(self, declared: ScheduleList) -> builtins.list[str]:
        jobs = {}
        for name, entry in declared.entries.items():
            headers = {**(entry.message.headers or {}), APPLICATION_HEADER: declared.application}
            jobs[name] = self._record(replace(entry.message, headers=headers))
            if conflict := _conflict(self.schedules.get(name), jobs[name], entry):
                raise InvalidArgumentError(conflict)
        deleted = sorted(
            name
            for name, old in self.schedules.items()
            if old._header(APPLICATION_HEADER) == declared.application
            if name not in jobs or jobs[name].message.queue != old.message.queue
        )
        for name in deleted:
            del self.schedules[name]
        self.schedules.update(jobs)
        return deleted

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


def _dead_letter_job(failed: RecordedJob, name: str) -> Message:
    message = failed.message
    args = {"name": failed.name, "args": json.loads(message.payload), "error": failed.error}
    headers = {
        header: value
        for header, value in (message.headers or {}).items()
        if not header.startswith(("tanda-", "x-batch"))
    }
    headers[NAME_HEADER] = name
    return Message(
        message.queue, json.dumps(args), headers=headers, fairness_key=failed.tenant or None
    )


def _conflict(old: RecordedJob | None, new: RecordedJob, entry: ScheduleEntry) -> str | None:
    """Say why the broker would not replace the schedule of `old`."""
    if old is None or old.message.queue != new.message.queue:
        return None
    owner, application = old._header(APPLICATION_HEADER), new._header(APPLICATION_HEADER)
    if owner and application:
        is_own, cause = owner == application, f"belongs to the application {owner!r}"
    else:
        is_own = old.name in (new.name, *entry.former_names) and old.tenant in ("", new.tenant)
        tenant = f"the tenant {old.tenant!r}" if old.tenant else "no tenant"
        cause = f"sends the job {old.name!r} for {tenant}"
    return None if is_own else f"the schedule {entry.name!r} {cause}; use another name"
