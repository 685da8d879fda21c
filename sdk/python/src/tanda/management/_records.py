"""The arguments and results of management calls."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields
from typing import Any, TypedDict
from uuid import UUID

from .._arguments import Key
from .._errors import ManagementError


class Filter(TypedDict, total=False):
    """Selects the messages that match all of the given fields."""

    state: str
    fairness_key: Key
    header: list[str]
    """Each as `NAME:VALUE`."""
    contains: str
    """Text in the payload."""
    reason: str
    """The dead-letter reason."""


@dataclass(frozen=True)
class Event:
    """An entry of a message's history."""

    at_ms: int
    event: str
    """Such as `nacked`, `lease_expired` or `dead_lettered`."""
    attempt: int
    consumer: str | None
    connection: str | None
    error: str | None
    reason: str | None


@dataclass(frozen=True)
class History:
    """What the broker remembers of a message, oldest first."""

    since_ms: int | None
    """Earlier events may be missing. None if the queue keeps no history."""
    omitted: int
    events: Sequence[Event]


@dataclass(frozen=True)
class MessageInfo:
    """A message and its history."""

    id: UUID
    queue: str
    """The queue that has the message, which may be the dead-letter queue."""
    message: Mapping[str, Any] | None
    """The fields of a peek, such as `state` and `payload`. None if the message has left."""
    history: History


@dataclass(frozen=True)
class Removal:
    """The counts of a finished removal."""

    matched: int
    removed: int
    skipped: int
    """Matching messages that stay, such as those in flight."""


def decode_message_info(body: Any) -> MessageInfo:
    past = body["history"]
    events = [Event(*(it.get(field.name) for field in fields(Event))) for it in past["events"]]
    history = History(past["since_ms"], past["omitted"], events)
    return MessageInfo(UUID(body["id"]), body["queue"], body["message"], history)


def decode_removal(job: Any) -> Removal | None:
    """Return None while the job runs."""
    if (state := job["state"]) == "running":
        return None
    if state != "done":
        text = f"the removal ended after {job['removed']} messages: {job.get('error') or state}"
        raise ManagementError(f"{text}; repeat it to continue", 409, f"removal_{state}")
    return Removal(job["matched"], job["removed"], job["skipped"])
