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
from .._errors import InvalidArgumentError, ManagementError, TandaError
from ..fila import Message
from ..management import JobBatch, Management
from ..management._client import _in_millis
from ..management._schedules import encode_payload, zone_name
from ._format import NAME_HEADER
from ._lookup import dead_letter_error
from ._named_batch import BatchId
from ._queues import Queues, is_missing_queue
from ._schedules import Cron, Every, ScheduleEntry, ScheduleList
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
        try:
            self._put(entry, self._queues.adapt(entry.message))
        except ManagementError as error:
            if not is_missing_queue(error):
                raise
            self._put(entry, self._queues.recreate(entry.message))

    def set_schedules(self, declared: ScheduleList) -> builtins.list[str]:
        queues = {it.message.queue for it in declared.entries.values()}
        try:
            for queue in queues:
                self._queues.recent(queue)  # Unlike `adapt`, this creates no queue.
            return self._put_list(declared, dry_run=False)
        except ManagementError as error:
            if not is_missing_queue(error):
                raise
        self._put_list(declared, dry_run=True)  # A list that is refused must create no queue.
        for queue in queues:
            self._queues.ensure(queue, monotonic())
        return self._put_list(declared, dry_run=False)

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

    def _put(self, entry: ScheduleEntry, message: Message) -> None:
        times = entry._times
        request = partial(
            self._management.set_schedule,
            message.queue,
            entry.name,
            cron=times.pattern if isinstance(times, Cron) else None,
            time_zone=times.time_zone if isinstance(times, Cron) else None,
            every=times.interval if isinstance(times, Every) else None,
            spread=times.spread,
            catch_up=times.catch_up,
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

    def _put_list(self, declared: ScheduleList, *, dry_run: bool) -> builtins.list[str]:
        schedules = [
            _list_entry(it, it.message if dry_run else self._queues.adapt(it.message))
            for it in declared.entries.values()
        ]
        try:
            return self._management._set_schedules(declared.application, schedules, dry_run=dry_run)
        except ManagementError as error:
            if error.code == "schedule_taken":
                raise InvalidArgumentError(str(error)) from None
            if error.code not in ("not_found", "method_not_allowed"):
                raise
            text = "the broker has no route for a list of schedules; upgrade the broker"
            raise ManagementError(text, error.status, error.code) from error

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


def _list_entry(entry: ScheduleEntry, message: Message) -> dict[str, object]:
    times, key = entry._times, message.fairness_key
    rule = (
        {"cron": times.pattern, "time_zone": zone_name(times.time_zone)}
        if isinstance(times, Cron)
        else _in_millis(every=times.interval)
    )
    return {
        "queue": message.queue,
        "name": entry.name,
        "former_jobs": entry.former_names,
        **rule,
        **_in_millis(spread=times.spread, catch_up=times.catch_up),
        "message": {
            **encode_payload(message.payload, ...),
            "fairness_key": None if key is None else to_key("fairness_key", key),
            "headers": dict(message.headers or {}),
        },
    }


def _stored(spec: Spec, message: Any, failed: bool) -> StoredJob:
    try:
        args = spec.signature.decode(b64decode(message["payload"]))
    except ValueError:
        args = None
    error = dead_letter_error(message) if failed else None
    return StoredJob(UUID(message["id"]), spec.name, message["fairness_key"], args, error)
