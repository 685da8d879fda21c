"""The jobs of a batch, checked before any of them is sent."""

from time import monotonic
from typing import Any

from .._arguments import Key, invalid, to_key
from .._errors import InvalidArgumentError
from ..fila import Message
from ..management import FinalJob, JobBatch
from ._errors import BatchCancelledError
from ._format import BATCH_HEADER
from ._outgoing import tenant_of, with_tenant
from ._queues import UPGRADE_ADVICE, Queues
from ._wait import Wait


class Batch:
    def __init__(
        self, name: Key, messages: list[Message], then: Message | None, always: bool
    ) -> None:
        if always and not then:
            raise InvalidArgumentError("`always` applies to a final job; pass `then`, or remove it")
        if not (first := messages[0] if messages else then):
            raise InvalidArgumentError("the batch has no jobs; pass some, or a final job")
        self.name = to_key("name", name)
        self.queue = first.queue
        self.tenant = tenant_of(first)
        self.messages = messages
        self.then = then
        self.always = always
        for message in messages:
            if (found := (message.queue, tenant_of(message))) != (self.queue, self.tenant):
                advice = f"all jobs of the batch must have {(self.queue, self.tenant)}"
                raise invalid("a job's queue and tenant", found, advice)
        if then and (then.delay is not None or then.idempotency_key is not None):
            raise InvalidArgumentError("a final job takes no delay, idempotency_key or track")
        if then and tenant_of(then) != self.tenant:
            advice = f"it must be the batch's, {self.tenant!r}"
            raise invalid("the final job's tenant", tenant_of(then), advice)

    def prepare(self, queues: Queues, wait: Wait) -> dict[str, Any]:
        """Create the missing queues, and return the arguments of `send_job_batch`. It blocks."""
        start, label = monotonic(), {BATCH_HEADER: self.name}
        for queue in {self.queue, (self.then or self).queue}:
            settings = queues.ensure(queue, start, wait)
            if self.then and not self.always and not settings.has_reports:
                raise InvalidArgumentError(
                    f"the broker would run the final job even if a job has failed; {UPGRADE_ADVICE}"
                )
        queues.adapt(Message(self.queue, b"", headers=label), wait)  # An empty batch needs it too.
        then = self.then and queues.adapt(self.then, wait)
        return {
            "queue": self.queue,
            "name": self.name,
            "messages": [queues.adapt(it, wait) for it in self.messages],
            "fairness_key": self.tenant or None,
            "then": then
            and FinalJob(then.queue, then.payload, headers=then.headers, always=self.always),
        }


def unless_cancelled(closed: JobBatch) -> JobBatch:
    if closed.state == "cancelled":
        raise BatchCancelledError(
            f"the batch {closed.name!r} was cancelled, so the broker removes its jobs; use another "
            "name to send them again"
        )
    return closed


def with_batch_tenant(then: Message, messages: list[Message]) -> Message:
    """A final job that names no tenant gets that of the batch's jobs."""
    return with_tenant(then, tenant_of(messages[0])) if messages and not tenant_of(then) else then
