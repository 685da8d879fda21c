"""Schedules and lists jobs, and cancels batches, over the HTTP API. Its calls block."""

import builtins
from base64 import b64decode
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from time import monotonic
from typing import Any
from urllib.parse import urlencode
from uuid import UUID

from .._arguments import Key, require_count, to_key
from .._errors import ManagementError, TandaError
from ..fila import Message
from ..management import JobBatch, Management
from ._format import APPLICATION_HEADER, NAME_HEADER
from ._lookup import dead_letter_error
from ._named_batch import BatchId
from ._queues import Queues, is_missing_queue
from ._schedules import Cron, Every, Existing, ScheduleEntry, ScheduleList
from ._spec import Spec

_NOT_WAITING = "leased", "deciding", "dead_lettering"
_PAGE_SIZE = 100
_PAYLOAD_BYTES = 1 << 20


@dataclass(frozen=True)
class StoredJob:
    """A job in a queue."""

    id: UUID
    name: str
    tenant: str
    args: dict[str, Any] | None = field(repr=False)
    """None if the arguments are unknown, cannot be decoded, or exceed 1 MiB."""
    error: str | None = None
    """The last error of a failed job, or else the reason for its dead letter."""


class Control:
    def __init__(self, management: Management, queues: Queues) -> None:
        self._management = management
        self._queues = queues

    def apply_queues(self) -> None:
        self._queues.apply_limits()

    def schedule(self, entry: ScheduleEntry) -> None:
        self._put(entry, self._queues.adapt(entry.message))

    def set_schedules(self, declared: ScheduleList) -> builtins.list[str]:
        entries = declared.entries.values()
        obsolete = declared.obsolete(self._existing({it.message.queue for it in entries}))
        # A queue may refuse an option, which must precede any change.
        for entry, message in [(it, self._queues.adapt(it.message)) for it in entries]:
            self._put(entry, message)
        for it in obsolete:
            try:
                self._management.delete_schedule(it.queue, it.name)
            except ManagementError as error:
                if error.code not in ("schedule_not_found", "queue_not_found"):
                    raise
        return [it.name for it in obsolete]

    def batch_counts(self, batch: BatchId) -> JobBatch | None:
        try:
            return self._management.job_batch(batch.queue, batch.name, fairness_key=batch.tenant)
        except ManagementError as error:
            if error.code not in ("batch_not_found", "queue_not_found"):
                raise
            return None

    def cancel_batch(self, batch: BatchId) -> bool:
        queue, tenant, name = batch
        self._queues.ensure(queue, monotonic())  # A block must precede the first job.
        try:
            cancel = self._management.cancel_job_batch
            return cancel(queue, name, fairness_key=tenant, block=True).changed
        except ManagementError as error:
            if error.code != "batch_finished":
                raise
            return False

    def list(self, spec: Spec, failed: bool, tenant: Key | None, limit: int) -> list[StoredJob]:
        require_count("limit", limit)
        query = {} if tenant is None else {"fairness_key": to_key("tenant", tenant)}
        try:
            queue = self._queues.recent(spec.queue).dead_letter_queue if failed else spec.queue
            if queue is None:
                raise TandaError(
                    f"the queue {spec.queue!r} has no dead-letter queue that this login may read; "
                    "set dead-letter-queue, or add the grant to consume from it"
                )
            found = (
                _stored(spec, it, failed)
                for name in spec.names
                for it in self._peek(queue, query | {"header": f"{NAME_HEADER}:{name}"})
                if failed or it["state"] not in _NOT_WAITING
            )
            return list(islice(found, limit))
        except ManagementError as error:
            if not is_missing_queue(error):
                raise
            return []

    def _put(self, entry: ScheduleEntry, adapted: Message) -> None:
        when = entry.when
        if not isinstance(when, Cron | Every):
            when = Cron(when) if isinstance(when, str) else Every(when)

        def put(message: Message) -> None:
            request = partial(
                self._management.set_schedule,
                message.queue,
                entry.name,
                cron=when.pattern if isinstance(when, Cron) else None,
                time_zone=when.time_zone if isinstance(when, Cron) else None,
                every=when.interval if isinstance(when, Every) else None,
                spread=when.spread,
                catch_up=when.catch_up,
                payload=message.payload,
                fairness_key=message.fairness_key,
                headers=message.headers,
            )
            try:
                request()
            except ManagementError as error:
                if error.code != "schedule_taken" or not entry.former_names:
                    raise
                # A node that checks no owners would refuse the former names.
                request(former_jobs=entry.former_names)

        try:
            put(adapted)
        except ManagementError as error:
            if not is_missing_queue(error):
                raise
            put(self._queues.recreate(entry.message))

    def _existing(self, needed: set[str]) -> Iterator[Existing]:
        """An earlier list may have named any queue, so this reads all that the login may read."""
        for queue in sorted(needed.union(self._management._queue_names())):
            try:
                found = self._management.schedules(queue)
            except ManagementError as error:
                if is_missing_queue(error) or (error.status == 403 and queue not in needed):
                    continue
                raise
            for it in found:
                application, job = map(it.message.headers.get, (APPLICATION_HEADER, NAME_HEADER))
                yield Existing(queue, it.name, application, job, it.message.fairness_key)

    def _peek(self, queue: str, filters: dict[str, str]) -> Iterator[Any]:
        query = filters | {"limit": _PAGE_SIZE, "payload_bytes": _PAYLOAD_BYTES}
        while True:
            path = f"{self._management._path(queue)}/messages?encoding=base64&{urlencode(query)}"
            messages, query["cursor"] = self._management._http.fetch(
                "GET", path, lambda it: (it["messages"], it["next_cursor"])
            )
            yield from messages
            if query["cursor"] is None:
                return


def _stored(spec: Spec, message: Any, failed: bool) -> StoredJob:
    try:
        args = spec.signature.decode(b64decode(message["payload"]))
    except ValueError:
        args = None
    error = dead_letter_error(message) if failed else None
    return StoredJob(UUID(message["id"]), spec.name, message["fairness_key"], args, error)
