"""The arguments and results of management calls."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypedDict
from uuid import UUID

from .._arguments import Key
from .._errors import ManagementError
from ._http import decode_record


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
    error: str
    """The last error of a dead letter, apart from its IDs and numbers."""
    dead_letters: bool
    """True selects only dead letters."""
    origin: str
    """The queue that a dead letter left last."""
    id: str | UUID
    """The broker's ID of one message."""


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
class Outcome:
    """How a job ended."""

    kind: str
    """Such as `completed`, `expired` or `cancelled`."""
    reason: str | None
    from_dead_letter_queue: bool
    """If true, `reason` and `at_ms` say how the job left the dead-letter queue."""
    at_ms: int
    summary: str


@dataclass(frozen=True)
class MessageInfo:
    """A message and its history."""

    id: UUID
    queue: str
    """The queue that has the message, which may be the dead-letter queue."""
    message: Mapping[str, Any] | None
    """The fields of a peek, such as `state` and `payload`. None if the message has left."""
    history: History
    had_left: bool = False
    """A cancellation with `forget_key` has found only the key."""
    outcome: Outcome | None = None
    """Set if `show` has found the idempotency key of a job that has ended."""


@dataclass(frozen=True)
class Removal:
    """The counts of a finished removal."""

    matched: int
    removed: int
    skipped: int
    """Matching messages that stay, such as those in flight."""


@dataclass(frozen=True)
class RemovalStatus:
    """The progress of a removal."""

    id: str
    state: str
    """`running`, `done`, `cancelled` or `failed`."""
    fairness_key: str | None
    """The fairness key of its filter."""
    dry_run: bool
    total: int
    """The messages in the queue at its start."""
    examined: int
    matched: int
    removed: int
    skipped: int
    error: str | None
    tail: str | None = None
    """For a dry run, the end of the queue at its start."""


@dataclass(frozen=True)
class RemovalList:
    """The running and recently ended removals of a queue, oldest first."""

    removals: Sequence[RemovalStatus]
    partial: bool
    """A node did not answer, so its removals are missing."""


def decode_removals(body: Any) -> RemovalList:
    removals = [decode_record(RemovalStatus, it) for it in body["removals"]]
    return RemovalList(removals, bool(body.get("missing_nodes")))


def decode_message_info(body: Any) -> MessageInfo:
    past = body["history"]
    events = [decode_record(Event, it) for it in past["events"]]
    history = History(past["since_ms"], past["omitted"], events)
    outcome = decode_record(Outcome, body["outcome"]) if body.get("outcome") else None
    had_left = body.get("had_left", False)
    return MessageInfo(UUID(body["id"]), body["queue"], body["message"], history, had_left, outcome)


def decode_removal(job: Any) -> Removal | None:
    """Return None while the job runs."""
    if (state := job["state"]) == "running":
        return None
    if state != "done":
        text = f"the removal ended after {job['removed']} messages: {job.get('error') or state}"
        raise ManagementError(f"{text}; repeat it to continue", 409, f"removal_{state}")
    return Removal(job["matched"], job["removed"], job["skipped"])
