"""The jobs of a batch, checked before any of them is sent."""

from dataclasses import replace
from time import monotonic
from typing import Any

from .._arguments import Key, invalid, to_key
from .._errors import InvalidArgumentError
from ..fila import Message
from ..management import FinalJob
from ._format import BATCH_HEADER, UNIQUE_HEADER
from ._queues import Queues


class Batch:
    def __init__(self, name: Key, messages: list[Message], then: Message | None) -> None:
        if not (first := messages[0] if messages else then):
            raise InvalidArgumentError("the batch has no jobs; pass some, or a final job")
        self.name = to_key("name", name)
        self.queue = first.queue
        self.tenant = first.fairness_key
        self.messages = messages
        self.then = then and self._final(then)
        for message in messages:
            if (found := (message.queue, message.fairness_key)) != (self.queue, self.tenant):
                advice = f"all jobs of the batch must have {(self.queue, self.tenant)}"
                raise invalid("a job's queue and tenant", found, advice)

    def prepare(self, queues: Queues) -> dict[str, Any]:
        """Create the missing queues, and return the arguments of `send_job_batch`. It blocks."""
        start, label = monotonic(), {BATCH_HEADER: self.name}
        for queue in {self.queue, (self.then or self).queue}:
            queues.ensure(queue, start)
        queues.adapt(Message(self.queue, b"", headers=label))  # An empty batch needs it too.
        then = self.then and queues.adapt(self.then)
        return {
            "queue": self.queue,
            "name": self.name,
            "messages": [queues.adapt(it) for it in self.messages],
            "fairness_key": self.tenant,
            "then": then and FinalJob(then.queue, then.payload, headers=then.headers),
        }

    def _final(self, then: Message) -> Message:
        if then.delay is not None or then.idempotency_key is not None:
            raise InvalidArgumentError("a final job takes no delay, idempotency_key or track")
        # The key of a unique job already contains its tenant.
        can_inherit = then.fairness_key is None and UNIQUE_HEADER not in (then.headers or ())
        if then.fairness_key != self.tenant and not can_inherit:
            advice = f"it must be the batch's, {self.tenant!r}"
            raise invalid("the final job's tenant", then.fairness_key, advice)
        return replace(then, fairness_key=self.tenant)
