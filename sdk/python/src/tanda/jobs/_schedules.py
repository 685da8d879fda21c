"""The times of schedules, and the list of an application's schedules."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import timedelta, tzinfo

from .._arguments import Duration, invalid
from .._errors import InvalidArgumentError
from ..fila import Message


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

    @property
    def _times(self) -> Cron | Every:
        if isinstance(when := self.when, Cron | Every):
            return when
        return Cron(when) if isinstance(when, str) else Every(when)


class ScheduleList:
    """The schedules that an application declares."""

    def __init__(self, application: str, entries: Iterable[ScheduleEntry]) -> None:
        if not isinstance(application, str) or not application:
            raise invalid("the application's name", application, "use a string that is not empty")
        self.application = application
        self.entries: dict[str, ScheduleEntry] = {}
        for it in entries:
            if not isinstance(it, ScheduleEntry):
                raise invalid("a schedule", it, "create it with a definition's `schedule_entry`")
            if it.name in self.entries:
                text = f"the list has the schedule {it.name!r} twice; give each its own name"
                raise InvalidArgumentError(text)
            self.entries[it.name] = it
