"""One run of a job, as its handler and the middleware see it."""

from collections.abc import AsyncIterator, Iterable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, overload
from uuid import UUID

from .._errors import InvalidArgumentError, TandaError
from ..fila import AsyncDelivery, Message
from ._codec import Mismatch, encode_value
from ._format import TRACK_HEADER
lazy from ..fila import Delivery

if TYPE_CHECKING:
    from ._asyncio import AsyncDefinition
    from ._blocking import Definition
    from ._continuations import AsyncContinuations, Continuations

_PROGRESS_BYTES_MAX = 1024

current_tenant = ContextVar("tanda.tenant", default="")
"""The tenant of the running job, which the jobs that it sends inherit."""


@dataclass(frozen=True)
class FinishedBatch:
    """How the jobs of a batch have ended."""

    name: str
    completed: int
    failed: int
    removed: int
    _job: Job[Any] | None = field(default=None, repr=False, compare=False)

    @overload
    def results[R](self, definition: Definition[..., R]) -> Iterator[R]: ...
    @overload
    def results[R](self, definition: AsyncDefinition[..., R]) -> AsyncIterator[R]: ...
    def results(self, definition: object) -> object:
        """Iterate over the results of a continuation's parts, in order, while the job runs.

        The definition decodes them. A missing one raises `NoResultError`.
        """
        if self._job is None or self._job._continuations is None:
            raise TandaError("no worker runs this job; run it with a worker or a fake")
        return self._job._continuations.results(self._job.delivery, definition)


@dataclass(frozen=True)
class Continuation[R = Any]:
    """What `Job.continue_with` returns. `R` is the result of the final job."""

    parts: tuple[Message, ...] = field(repr=False)
    then: Message = field(repr=False)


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
    _continuations: Continuations | AsyncContinuations | None = field(
        default=None, repr=False, compare=False
    )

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
        counted = "completed", "failed", "removed"
        completed, failed, removed = (int(headers[f"x-batch-{it}"]) for it in counted)
        return FinishedBatch(name, completed, failed, removed, self)

    def progress(self, value: object = ..., /, **fields: object) -> None:
        """Report one value, or keyword arguments as an object, in at most 1,024 bytes of JSON.

        The call never blocks, and any thread may make it. An untracked job reports nothing.
        """
        if value is not ... and fields:
            raise InvalidArgumentError("the progress has a value and keyword arguments; pass one")
        try:
            data = encode_value("progress", fields if value is ... else value, fields)
        except Mismatch as error:
            raise InvalidArgumentError(f"the progress cannot be sent: {error}") from None
        if len(data) > _PROGRESS_BYTES_MAX:
            raise InvalidArgumentError(
                f"the progress has {len(data)} bytes of JSON, and the limit is "
                f"{_PROGRESS_BYTES_MAX}; report less"
            )
        if TRACK_HEADER in self.delivery.headers:
            self.delivery._lease.progress = data
            self.delivery._lease.send_progress()

    def continue_with(self, parts: Iterable[Message], then: Message) -> Continuation[Any]:
        """Return this from the handler to run the parts, and then the job that gives the result.

        The jobs get this job's tenant, and take no idempotency key. The parts share one queue.
        A repeated attempt must name the same queues and as many parts.
        """
        return Continuation(tuple(parts), then)


AsyncJob = Job[AsyncDelivery]  # A `type` alias could not be called.
