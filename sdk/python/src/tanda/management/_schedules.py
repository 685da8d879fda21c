"""Schedules, and their form in the HTTP API."""

from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any

from .._arguments import invalid
from .._errors import InvalidArgumentError
from ._http import encode


@dataclass(frozen=True)
class ScheduledMessage:
    """The message that a schedule stores."""

    payload: bytes = field(repr=False)
    fairness_key: str
    headers: Mapping[str, Any] = field(repr=False)
    content_type: str | None
    ttl: timedelta | None
    weight: int
    priority: int
    keeps_weight: bool = False
    """The schedule names no weight, so its key keeps its own. `weight` is then 1."""


@dataclass(frozen=True)
class MissedOccurrence:
    """An occurrence that a schedule has not stored."""

    time: datetime
    cause: str
    """Such as `late` or `refused`."""
    error: str


@dataclass(frozen=True)
class Schedule:
    """A schedule and its state. `Management.set_schedule` describes its settings."""

    name: str
    cron: str | None
    every: timedelta | None
    time_zone: str | None
    spread: timedelta
    catch_up: timedelta
    id_header: str | None
    paused: bool
    message: ScheduledMessage
    next_times: Sequence[datetime]
    """The next three occurrences; empty while the schedule is paused."""
    last_time: datetime | None
    """The last occurrence that was stored."""
    missed: MissedOccurrence | None
    """Set until a message is stored, or the schedule is paused."""
    warnings: Sequence[str] = ()
    """Why the pattern may have other times than were meant. `set_schedule` logs them."""


def zone_name(zone: str | tzinfo | None) -> str | None:
    if zone is None or isinstance(zone, str):
        return zone
    if zone is UTC:
        return "UTC"
    # `ZoneInfo` has `key`, and pytz has `zone`.
    if isinstance(name := getattr(zone, "key", None) or getattr(zone, "zone", None), str):
        return name
    raise invalid("time_zone", zone, "use a name such as 'Europe/Berlin', or a ZoneInfo")


def encode_payload(payload: bytes | str | None, json: object) -> dict[str, object]:
    """`json` is `...` if it is absent, because None is a JSON value."""
    if json is not ...:
        if payload is not None:
            raise InvalidArgumentError("the message has both payload and json; pass one of them")
        return {"payload": encode(json), "content_type": "application/json"}
    if payload is None or isinstance(payload, str):
        return {"payload": payload or ""}
    try:
        return {"payload": b64encode(payload).decode(), "payload_encoding": "base64"}
    except TypeError:
        kind = type(payload).__name__
        raise InvalidArgumentError(
            f"the payload's type is {kind}; use bytes, str or json="
        ) from None


def decode_schedule(body: Any) -> Schedule:
    missed = body["missed"]
    return Schedule(
        name=body["name"],
        cron=body["cron"],
        every=_duration(body["every_ms"]),
        time_zone=body["time_zone"],
        spread=timedelta(milliseconds=body["spread_ms"]),
        catch_up=timedelta(milliseconds=body["catch_up_ms"]),
        id_header=body["id_header"],
        paused=body["paused"],
        message=_decode_message(body["message"]),
        next_times=[_time(it) for it in body["next_times"]],
        last_time=None if body["last_time"] is None else _time(body["last_time"]),
        missed=missed and MissedOccurrence(_time(missed["time"]), missed["cause"], missed["error"]),
        warnings=body.get("warnings", []),
    )


def _decode_message(body: Any) -> ScheduledMessage:
    payload = body["payload"]
    return ScheduledMessage(
        payload=b64decode(payload) if body["payload_encoding"] == "base64" else payload.encode(),
        fairness_key=body["fairness_key"],
        headers=body["headers"],
        content_type=body["content_type"],
        ttl=_duration(body["ttl_ms"]),
        weight=body["weight"],
        keeps_weight=body.get("keeps_weight", False),
        priority=body["priority"],
    )


def _duration(millis: int | None) -> timedelta | None:
    return None if millis is None else timedelta(milliseconds=millis)


def _time(unix_ms: int) -> datetime:
    return datetime.fromtimestamp(unix_ms / 1000, UTC)
