"""One run of a job, as its handler and the middleware see it."""

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, TypeAlias
from uuid import UUID

from ..fila import AsyncDelivery, Delivery

if TYPE_CHECKING:  # A type variable with a default needs Python 3.13.
    from typing_extensions import TypeVar

    D = TypeVar("D", Delivery, AsyncDelivery, default=Delivery)
else:
    from typing import TypeVar

    D = TypeVar("D", Delivery, AsyncDelivery)

current_tenant = ContextVar("tanda.tenant", default="")
"""The tenant of the running job, which the jobs that it sends inherit."""


@dataclass(slots=True)
class Job(Generic[D]):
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


AsyncJob: TypeAlias = Job[AsyncDelivery]
