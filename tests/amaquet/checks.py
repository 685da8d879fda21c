"""Assertions, and expected values that compare equal to a range of replies."""

import re
import time
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any

import pytest

from client import TIMEOUT_S, Client, Failure, Json, Key, Value

A, B, C, D = (Value("utf8_string", letter) for letter in "abcd")
ONE = Value("integer", 1)
HOUR_MS = 3_600_000
UNSET_TIME = "0001-01-01T00:00:00Z"

# An operation, its arguments and the expected result, which may be `ERROR`.
Step = tuple[str, Json, Any]
ERROR = object()


def check(key: Key, *steps: Step) -> None:
    for number, (operation, args, expected) in enumerate(steps):
        if expected is ERROR:
            with fails("ERROR"):
                key.op(operation, **args)
            continue
        actual = key.op(operation, **args) if operation else key.value()
        assert same(actual, expected), f"step {number}, {operation or 'the GET command'} {args}"


def shows(value: Any) -> Step:
    """The step that compares the value of the GET command."""
    return "", {}, value


def same(actual: Any, expected: Any) -> bool:
    """Asserts equality, and that 1, 1.0 and true are not taken for each other."""
    assert actual == expected
    return type(expected) not in (bool, int) or type(actual) is type(expected)


@contextmanager
def fails(*codes: str, naming: str = "") -> Iterator[None]:
    with pytest.raises(Failure) as caught:
        yield
    assert caught.value.code in codes, caught.value
    assert re.search(rf"\b{naming}\b", caught.value.message), f"{naming} is not in {caught.value}"


def until(condition: Callable[[], Any], what: str) -> Any:
    """The pauses grow, so that a long wait leaves the CPU to other tests."""
    start = time.monotonic()
    while not (result := condition()):
        waited = time.monotonic() - start
        assert waited < TIMEOUT_S, f"timed out waiting until {what}"
        time.sleep(min(max(waited / 5, 0.01), 0.2))
    return result


def assert_waiting(client: Client, *request_ids: int) -> None:
    """A durable write takes longer than a command that wrongly does not wait."""
    client.set(unique(), ONE)
    assert not client.responses.keys() & request_ids, client.responses


def elapse(client: Client, duration_ms: int) -> None:
    """Waits until the broker's own clock has advanced."""
    timer = client.set(unique(), ONE, ttl_ms=duration_ms)
    until(lambda: not timer.call("EXISTS"), "a key expires")


def unique() -> str:
    return uuid.uuid4().hex


def now_ms() -> int:
    return time.time_ns() // 1_000_000


class Match:
    def __init__(self, description: str, accepts: Callable[[Any], Any]) -> None:
        self._description = description
        self._accepts = accepts

    def __eq__(self, other: object) -> bool:
        return bool(self._accepts(other))

    def __repr__(self) -> str:
        return f"<{self._description}>"


def having(**fields: Any) -> Match:
    """An object with at least these fields."""
    return Match(
        f"having {fields}",
        lambda it: isinstance(it, dict) and fields == {k: it[k] for k in fields if k in it},
    )


def any_order(*items: Any) -> Match:
    """An array of these distinct items."""
    return Match(
        f"{items} in any order",
        lambda it: isinstance(it, list) and len(it) == len(items) and all(x in it for x in items),
    )


def between(low: int, high: int) -> Match:
    return Match(f"{low} to {high}", lambda it: type(it) is int and low <= it <= high)


def time_between(low_ms: int, high_ms: int) -> Match:
    def accepts(text: Any) -> bool:
        pattern = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]\d\d:\d\d)"
        if not isinstance(text, str) or not re.fullmatch(pattern, text):
            return False
        return low_ms <= round(datetime.fromisoformat(text).timestamp() * 1000) <= high_ms

    return Match(f"a time from {low_ms} to {high_ms} ms", accepts)


def time_at(unix_ms: int) -> Match:
    return time_between(unix_ms, unix_ms)


def time_after(start_ms: int, duration_ms: int) -> Match:
    """The end of a duration that began between `start_ms` and now, with a second of tolerance."""
    return time_between(start_ms + duration_ms - 1000, now_ms() + duration_ms + 1000)


COUNT = between(0, 2**64 - 1)
TEXT = Match("a non-empty string", lambda it: isinstance(it, str) and it)
RECENT = time_between(now_ms() - HOUR_MS, now_ms() + HOUR_MS)
IN_AN_HOUR = time_between(now_ms() + HOUR_MS // 2, now_ms() + HOUR_MS * 3 // 2)
ABOUT_AN_HOUR = between(HOUR_MS // 2, HOUR_MS + 1000)
