"""Code that wraps every send and every run."""

from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
    asynccontextmanager,
    contextmanager,
    nullcontext,
)
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from ._job import Job

Scope = AbstractContextManager[object] | AbstractAsyncContextManager[object]


@dataclass(slots=True)
class Send:
    """A job that is being sent."""

    name: str
    queue: str
    tenant: str
    """A middleware may set this before it yields. The job's keys then belong to that tenant."""
    headers: dict[str, str] = field(repr=False)
    """A middleware may change these before it yields."""
    id: UUID | None = None
    """Set once the broker has confirmed a single job."""


class Middleware:
    """Override either method with a context manager, which runs on the caller's thread or task.

    The first middleware of a list is the outermost. With `AsyncJobs`, a context manager may be
    asynchronous.
    """

    def send(self, send: Send) -> Scope:
        """Wrap a send.

        For `prepare`, `message`, a schedule, a batch and `send_many`, the block ends before the
        job is sent. A schedule takes only the tenant from it.
        """
        return nullcontext()

    def run(self, job: Job[Any]) -> Scope:
        """Wrap a handler. If the context manager suppresses its error, the job succeeds."""
        return nullcontext()


@contextmanager
def nested(scopes: Iterable[Scope]) -> Iterator[None]:
    with ExitStack() as stack:
        for scope in scopes:
            if not isinstance(scope, AbstractContextManager):
                raise TypeError(
                    f"a middleware returned {scope!r}; use @contextmanager, or with AsyncJobs, "
                    "await `prepare` instead of calling `message`"
                )
            stack.enter_context(scope)
        yield


@asynccontextmanager
async def nested_async(scopes: Iterable[Scope]) -> AsyncIterator[None]:
    async with AsyncExitStack() as stack:
        for scope in scopes:
            if isinstance(scope, AbstractAsyncContextManager):
                await stack.enter_async_context(scope)
            else:
                stack.enter_context(scope)
        yield
