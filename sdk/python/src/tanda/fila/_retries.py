"""A job's own retry rules, which apply within those of its queue."""

import random
from dataclasses import dataclass
from math import inf


@dataclass(frozen=True)
class Retries:
    attempts: float = inf
    backoff: tuple[float, float] | None = None
    """The first and the longest delay, in seconds."""

    def delay(self, attempt: int) -> float | None:
        """Return the delay after a failed attempt, or None for that of the queue."""
        if self.backoff is None:
            return None
        first, longest = self.backoff
        return min(longest, first * 2.0 ** min(attempt - 1, 64)) * random.uniform(0.5, 1)
