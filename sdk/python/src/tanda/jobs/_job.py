"""One run of a job, as its handler and the middleware see it."""

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from ..fila import AsyncDelivery, Delivery

current_tenant = ContextVar("tanda.tenant", default="")
"""The tenant of the running job, which the jobs that it sends inherit."""


@dataclass(frozen=True)
class FinishedBatch:
    """How the jobs of a batch have ended."""

    name: str
    completed: int
    failed: int
    removed: int


@dataclass(slots=True)
class Job[D: (Delivery, AsyncDelivery) = Delivery]:
    """The first argument of a handler. An asyncio handler gets an `AsyncJob`."""

    name: str
    """The definition's current name."""
    args: dict[str, Any] = field(repr=False)
    """The decoded arguments."""
    is_last_attempt: bool
    """Whether a failure moves the job to the dead-letter queue."""
    delivery: D
    """Has the headers, and can postpone the job or cool its tenant down."""

    @property
    def id(self) -> UUID:
        return self.delivery.id

    @property
    def tenant(self) -> str:
        """Empty for a job without a tenant."""
        return self.delivery.fairness_key

    @property
    def attempt(self) -> int:
        """1 for the first run."""
        return self.delivery.attempt

    @property
    def batch(self) -> FinishedBatch | None:
        """The batch whose final job this is."""
        headers = self.delivery.headers
        if (name := headers.get("x-batch")) is None or "x-batch-completed" not in headers:
            return None
        counts = (int(headers[f"x-batch-{it}"]) for it in ("completed", "failed", "removed"))
        return FinishedBatch(name, *counts)


AsyncJob = Job[AsyncDelivery]  # A `type` alias could not be called.
