"""The times of schedules, and the rules for the list of an application's schedules."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta, tzinfo
from typing import NamedTuple

from .._arguments import Duration, invalid
from .._errors import InvalidArgumentError
from ..fila import Message
from ._format import APPLICATION_HEADER, NAME_HEADER
from ._outgoing import tenant_of


@dataclass(frozen=True, kw_only=True)
class _Times:
    spread: Duration | None = None
    """Delays every occurrence by the same time below this, from a hash of the schedule's name."""
    catch_up: Duration | None = None
    """How late an occurrence may be enqueued; 24 hours by default."""


@dataclass(frozen=True)
class Cron(_Times):
    """A cron pattern in a time zone, which is an IANA name or a `ZoneInfo`."""

    pattern: str
    time_zone: str | tzinfo | None = None


@dataclass(frozen=True)
class Every(_Times):
    """The multiples of an interval since the Unix epoch."""

    interval: Duration


When = str | Cron | timedelta | Every


@dataclass(frozen=True)
class ScheduleEntry:
    """An item of the list for `set_schedules`. A definition's `schedule_entry` creates it."""

    name: str
    when: When
    message: Message = field(repr=False)
    former_names: Sequence[str] = ()
    """The job's former names, with which an existing schedule is adopted too."""

    def __post_init__(self) -> None:
        if self.message.delay is not None or self.message.idempotency_key is not None:
            raise InvalidArgumentError("a schedule takes no delay, idempotency_key or track")


class Existing(NamedTuple):
    """A schedule that a queue already has."""

    queue: str
    name: str
    application: str | None
    job: str | None
    tenant: str


class ScheduleList:
    """The schedules that an application declares. Their messages name the application."""

    def __init__(self, application: str, entries: Iterable[ScheduleEntry]) -> None:
        if not isinstance(application, str) or not application:
            raise invalid("the application's name", application, "use a string that is not empty")
        self._application = application
        self.entries: dict[str, ScheduleEntry] = {}
        for it in entries:
            if not isinstance(it, ScheduleEntry):
                raise invalid("a schedule", it, "create it with a definition's `schedule_entry`")
            if it.name in self.entries:
                text = f"the list has the schedule {it.name!r} twice; give each its own name"
                raise InvalidArgumentError(text)
            headers = {**(it.message.headers or {}), APPLICATION_HEADER: application}
            self.entries[it.name] = replace(it, message=replace(it.message, headers=headers))

    def obsolete(self, existing: Iterable[Existing]) -> list[Existing]:
        """Return the application's schedules that the list lacks, by name. Raise on a conflict."""
        found = []
        for old in existing:
            entry = self.entries.get(old.name)
            is_own = old.application == self._application
            if entry is None or entry.message.queue != old.queue:
                if is_own:
                    found.append(old)
            elif not is_own and (conflict := _list_conflict(old, entry)):
                raise InvalidArgumentError(
                    f"the schedule {old.name!r} of the queue {old.queue!r} {conflict}; use another "
                    "name, or delete that schedule. No schedule was changed"
                )
        return sorted(found, key=lambda it: it.name)


def conflict_of(old: Existing, entry: ScheduleEntry) -> str | None:
    """Say why the entry may not replace a schedule."""
    job, tenant = (entry.message.headers or {}).get(NAME_HEADER), tenant_of(entry.message)
    if old.job != job and old.job not in entry.former_names:
        return f"has {_describe_job(old.job)} instead of {_describe_job(job)}"
    if old.tenant not in ("", tenant):
        return f"has {_describe_tenant(old.tenant)} instead of {_describe_tenant(tenant)}"
    return None


def _list_conflict(old: Existing, entry: ScheduleEntry) -> str | None:
    if old.application:
        return f"belongs to the application {old.application!r}"
    return conflict_of(old, entry)


def _describe_tenant(tenant: str) -> str:
    return f"the tenant {tenant!r}" if tenant else "no tenant"


def _describe_job(name: str | None) -> str:
    return f"the job {name!r}" if name else "a message without a job name"
