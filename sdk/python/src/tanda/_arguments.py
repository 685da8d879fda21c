"""Converts the values that applications pass. Each error names the argument and its value."""

import math
from datetime import timedelta
from decimal import Decimal
from numbers import Integral, Real
from uuid import UUID

from ._errors import InvalidArgumentError

type Duration = float | timedelta
"""Seconds, or a `timedelta`."""

Key = str | int | UUID
"""A fairness key or an idempotency key. The broker receives its text."""


def invalid(name: str, value: object, advice: str) -> InvalidArgumentError:
    return InvalidArgumentError(f"{name} is {value!r:.100}; {advice}")


def require_count(name: str, value: object) -> None:
    if not isinstance(value, Real) or value <= 0:
        raise invalid(name, value, "it must be a number above 0")


def to_seconds(name: str, value: object) -> float:
    if isinstance(value, timedelta):
        return value.total_seconds()
    if isinstance(value, int):
        return value
    if isinstance(value, float | Real | Decimal) and not math.isnan(value):
        return float(value)
    raise invalid(name, value, "use a number of seconds or a timedelta")


def to_timeout(name: str, value: object) -> float:
    if (seconds := to_seconds(name, value)) <= 0:
        raise invalid(name, value, "it must be above 0")
    return seconds


def to_delay(name: str, value: object) -> float:
    """The time until a moment is negative once that moment has passed."""
    return max(to_seconds(name, value), 0)


def to_millis(name: str, value: object) -> int:
    if not 0 <= (seconds := to_seconds(name, value)) < 2**64 / 1000:
        raise invalid(name, value, "it must be finite and not negative")
    # To the broker, 0 often means "the default", so a tiny duration must not round down to it.
    return max(round(seconds * 1000), int(seconds > 0))


def to_key(name: str, value: object) -> str:
    if isinstance(value, str):
        return value
    if type(value) is int or isinstance(value, UUID):  # The check for `Integral` is slow.
        return str(value)
    if isinstance(value, Integral) and not isinstance(value, bool):
        return str(int(value))
    raise invalid(name, value, "use a string, an integer or a UUID")
