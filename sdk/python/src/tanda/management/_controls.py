"""The pauses, cooldowns and limits of a queue."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from ._http import decode_record


@dataclass(frozen=True)
class Pause:
    """The pause of a queue or of a fairness key."""

    started_at_ms: int
    ends_at_ms: int | None
    """None if only `resume` ends the pause."""


@dataclass(frozen=True)
class Cooldown:
    """A time in which a fairness key starts no delivery, or only a trial."""

    remaining_ms: int
    needs_trial: bool
    failures: int
    """The key's failures since its last acknowledgement."""
    error: str | None


@dataclass(frozen=True)
class KeyControls:
    """The controls and counts of one fairness key."""

    key: str
    pause: Pause | None
    cooldown: Cooldown | None
    limit: int | None
    """The key's own limit."""
    weight: int | None
    max_in_flight: int | None
    """The limit in effect."""
    in_flight: int
    waiting: int


@dataclass(frozen=True)
class Controls:
    """What holds back the messages of a queue."""

    pause: Pause | None
    max_in_flight: int | None
    max_in_flight_per_key: int | None
    messages_held: int
    fairness_keys: Sequence[KeyControls]


def decode_controls(body: Any) -> Controls:
    keys = [decode_record(KeyControls, _with_holds(it)) for it in body["fairness_keys"]]
    return decode_record(Controls, _with_holds(body) | {"fairness_keys": keys})


def _with_holds(body: dict[str, Any]) -> dict[str, Any]:
    kinds = {"pause": Pause, "cooldown": Cooldown}
    return body | {it: decode_record(kind, body[it]) for it, kind in kinds.items() if body.get(it)}
