"""Waiting for conditions, and comparing results."""

import time
from collections.abc import Callable
from typing import Any

Json = dict[str, Any]

# Only a failing scenario waits this long.
TIMEOUT_S = 20.0
# How long the runner watches for something that must not happen.
QUIET_S = 0.15
# A lease or a delay that outlasts every scenario.
LONG_MS = 600_000


def until[T](condition: Callable[[], T | None], what: str, timeout_s: float = TIMEOUT_S) -> T:
    """Polls until `condition` returns a true value, and returns that value."""
    deadline = time.monotonic() + timeout_s
    delay_s = 0.005
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(delay_s)
        delay_s = min(delay_s * 1.5, 0.1)
    return value


def has(actual: Json, **expected: Any) -> None:
    """Asserts some fields of a result. An absent field, null and the zero value are equivalent."""
    for name, value in expected.items():
        found = actual.get(name)
        assert found == value or (not found and not value), (
            f"{name} is {found!r:.300}, expected {value!r:.300}, in {actual!r:.1000}"
        )


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def sleep_until(unix_ms: int) -> None:
    time.sleep(max(0, unix_ms - now_ms()) / 1000)
