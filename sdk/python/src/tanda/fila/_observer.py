"""What a worker reports, so that another process can settle its jobs after its death."""

from collections.abc import Coroutine
from dataclasses import dataclass
from typing import Any, Protocol
from uuid import UUID

from ._delivery import CancelCause
from ._owner import OwnerId
from ._retries import Retries


@dataclass(frozen=True)
class Run:
    """One run of a handler."""

    name: str | None
    queue: str
    id: UUID
    attempt: int
    lease: bytes
    """Identifies the delivery to the broker; see `Owner.name`."""
    timeout: float | None
    retries: Retries


class Observer(Protocol):
    """The worker may call it from any thread. A `key` identifies a run until `on_finished`.

    A handler can freeze or end the process at once, so the worker calls `on_subscribe` and
    `on_start` before it acts. The observer also takes over the handlers that never return.
    """

    def on_subscribe(self, queue: str, owner: OwnerId) -> None:
        """The broker may now lease jobs to `owner`."""

    def on_start(self, key: int, run: Run) -> bool:
        """Return whether the handler may run. Otherwise, the worker requeues the job.

        An asyncio worker calls this in the handler's task.
        """

    def on_cancel(
        self, key: int, cause: CancelCause, coroutine: Coroutine[Any, Any, object] | None
    ) -> None:
        """The worker is about to cancel the handler, which is `coroutine` or runs on a thread."""

    def on_handled(self, key: int) -> None:
        """The handler has ended."""

    def on_finished(self, key: int) -> None:
        """The handler has ended, and the job is settled or lost."""
