"""Lets the callers that have waited for a connection share its failure."""

from collections.abc import Iterator
from contextlib import contextmanager
from time import monotonic

from .._errors import TandaError


class SharedFailure:
    """Without it, each waiter would repeat the attempt, and wait for its timeout in turn."""

    def __init__(self) -> None:
        self._last: tuple[float, TandaError] | None = None

    @contextmanager
    def attempt(self, waiting_since: float) -> Iterator[None]:
        if (last := self._last) and last[0] > waiting_since:
            raise last[1]
        try:
            yield
        except TandaError as error:
            if error.retryable:
                self._last = monotonic(), error
            raise
