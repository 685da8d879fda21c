"""One run of a handler in the fake."""

import asyncio
import weakref
from collections.abc import Callable

from ..fila._failure import describe
from ..fila.testing import AsyncFakeDelivery, FakeDelivery, Settlement
from ._fake_broker import FakeBroker
from ._fake_job import RecordedJob


class FakeRun:
    """Surrounds the handler, and settles the job afterwards. `interrupt` cancels the handler."""

    def __init__(
        self,
        broker: FakeBroker,
        job: RecordedJob,
        delivery: FakeDelivery | AsyncFakeDelivery,
        interrupt: Callable[[], object],
    ) -> None:
        self._broker = broker
        self._job = job
        self._delivery = delivery
        self._interrupt = interrupt

    def __enter__(self) -> None:
        job, delivery = self._job, self._delivery
        delivery.id, delivery._lease.job = job.id, weakref.ref(self)
        job._lease, job.state = delivery._lease, "running"
        self._broker.on_change()

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> bool:
        """Suppress only the error with which a cancellation of the job ends its handler."""
        if self._job.state == "cancelled":
            return isinstance(error, asyncio.CancelledError)
        settlement = self._delivery.settlement
        if error is not None:
            settlement = Settlement("reject", describe(error))
        match settlement:
            case None | Settlement(action="ack"):
                self._job.state = "completed"
            case Settlement(action="reject", error=reason):
                self._broker.fail(self._job, reason)
            case _:
                self._job.state = "waiting"
        self._broker.on_change()
        return False

    def on_progress(self) -> None:
        self._delivery._lease.is_progress_due = False
        self._broker.on_change()

    def on_removed(self) -> None:
        self._delivery.cancel_cause = "lease_lost"
        self._interrupt()
