"""A job's own retry rules."""

import random
from dataclasses import dataclass
from math import inf

_RETRY_PREFIX = "tanda:retry:"


@dataclass(frozen=True)
class Retries:
    attempts: float = inf
    backoff: tuple[float, float] | None = None
    """The first and the longest delay, in seconds."""
    overrides_queue: bool = False
    """Whether `attempts` exceeds a default `max-attempts`, and so replaces it."""

    def reason(self, error: str) -> str:
        """Return the text of a nack."""
        return _RETRY_PREFIX + error if self.overrides_queue else error

    def delay(self, attempt: int) -> float | None:
        """Return the delay after a failed attempt, or None for that of the queue."""
        if self.backoff is None:
            return None
        first, longest = self.backoff
        return min(longest, first * 2.0 ** min(attempt - 1, 64)) * random.uniform(0.5, 1)
