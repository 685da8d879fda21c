"""The continuations of the fake. It redelivers no parent."""

from dataclasses import replace
from typing import cast
from uuid import UUID

from .._errors import ManagementError
from ..fila import PermanentError
from ..fila._delivery import Envelope
from ._batch import Batch
from ._continuation_routes import Opened, PartsPage
from ._fake_batch import FakeBatch
from ._fake_broker import FakeBroker
from ._format import BATCH_HEADER, TRACK_HEADER
from ._named_batch import BatchId

_DEPTH_MAX = 16
_PREFIX = "continuation-"


class FakeContinuations:
    """Stands in for `ContinuationRoutes`."""

    def __init__(self, broker: FakeBroker) -> None:
        self.by_parent: dict[UUID, FakeBatch] = {}
        self._broker = broker
        self._by_final_job: dict[UUID, tuple[FakeBatch, int]] = {}
        """Each with the number of continuations that have led to it."""

    def open(self, parent: Envelope, batch: Batch) -> Opened:
        if parent.headers.get(BATCH_HEADER, "").startswith(_PREFIX):
            raise PermanentError("a part cannot continue; let the final job continue instead")
        if self._depth(parent) == _DEPTH_MAX:
            raise PermanentError(
                f"the job has already continued {_DEPTH_MAX} times; use fewer steps"
            )
        return Opened(f"{_PREFIX}{parent.id}", batch)

    def close(self, parent: Envelope, opened: Opened) -> None:
        sent, name = cast(Batch, opened.body), opened.batch
        parts = [it for it in self._broker.sent if it._header(BATCH_HEADER) == name]
        batch = FakeBatch(BatchId(sent.queue, sent.tenant, name), parts)
        then = sent.then
        assert then
        if TRACK_HEADER in parent.headers:
            then = replace(then, headers={**(then.headers or {}), TRACK_HEADER: name})
        self._broker.add_final_job(batch, then)
        assert batch.final
        self._by_final_job[batch.final.id] = batch, self._depth(parent) + 1
        self.by_parent[parent.id] = batch
        if parent.cancel_cause:
            batch.cancel()

    def part_results(self, final: Envelope, start: int) -> PartsPage:
        if final.id not in self._by_final_job:
            text = "the job is not the final job of a continuation; use `continue_with`"
            raise ManagementError(text, 404, "continuation_not_found")
        return PartsPage([it._result() for it in self._by_final_job[final.id][0].jobs], None)

    def _depth(self, job: Envelope) -> int:
        return found[1] if (found := self._by_final_job.get(job.id)) else 0
