"""The result of a send."""

from uuid import UUID

from ..fila import Message, Receipt
from ._format import Handle


class Sent:
    """The broker's confirmation of a job."""

    __slots__ = ("_key", "_queue", "_receipt", "duplicate")

    def __init__(self, message: Message, receipt: Receipt | None) -> None:
        if receipt is None:
            raise RuntimeError("a middleware has suppressed the error of a send; let it propagate")
        self._receipt = receipt
        self.duplicate = receipt.duplicate
        """Whether the queue already had the idempotency key, and so has not stored the job."""
        self._queue = message.queue
        self._key = message.idempotency_key

    @property
    def handle(self) -> str:
        """Names the job's report, in any SDK. Empty without `track` or an idempotency key."""
        return "" if self._key is None else Handle.text(self._queue, str(self._key))

    @property
    def id(self) -> UUID:
        """The job's ID, or for a duplicate that of the first job."""
        return self._receipt.id

    def __repr__(self) -> str:
        return f"<Sent {self.id}, duplicate={self.duplicate}>"
