"""Sends the continuations that handlers return, and reads the results of their parts."""

import asyncio
from collections.abc import AsyncIterator, Iterable, Iterator
from dataclasses import replace
from itertools import batched
from typing import TYPE_CHECKING, Any

from .._arguments import invalid
from .._errors import InvalidArgumentError
from ..fila import AsyncDelivery, Delivery, Message, PermanentError
from ..fila._delivery import Envelope
from ._batch import Batch
from ._continuation_routes import PartsPage
from ._errors import NoResultError
from ._format import BATCH_HEADER, TRACK_HEADER
from ._job import Continuation
from ._many import WINDOW_JOBS
from ._outgoing import tenant_of, with_tenant
from ._spec import spec_of

if TYPE_CHECKING:
    from ._asyncio import AsyncJobs
    from ._blocking import Jobs


class Continuations:
    def __init__(self, jobs: Jobs) -> None:
        self._jobs = jobs

    def is_closed(self, parent: Delivery) -> bool:
        return self._jobs._continuation_routes.is_closed(parent)

    def send(self, parent: Delivery, continuation: Continuation[Any]) -> None:
        jobs = self._jobs
        messages = map(jobs._chain.prepare_once, (*continuation.parts, continuation.then))
        batch = _batch_of(parent, messages)
        if (opened := jobs._continuation_routes.open(parent, batch)) is None:
            return
        for window in _windows(opened.batch, batch.messages):
            if parent.cancel_cause:
                return
            _raise_first_error(jobs._sender.send_each(window))
        jobs._continuation_routes.close(parent, opened)

    def results(self, final: Envelope, definition: object) -> Iterator[Any]:
        start: int | None = 0
        while start is not None:
            page = self._jobs._continuation_routes.part_results(final, start)
            yield from _decoded(page, start, definition)
            start = page.next


class AsyncContinuations:
    def __init__(self, jobs: AsyncJobs) -> None:
        self._jobs = jobs

    async def is_closed(self, parent: AsyncDelivery) -> bool:
        return await self._jobs._sender.in_thread(self._jobs._continuation_routes.is_closed, parent)

    async def send(self, parent: AsyncDelivery, continuation: Continuation[Any]) -> None:
        sender, routes = self._jobs._sender, self._jobs._continuation_routes
        prepare = self._jobs._chain.prepare_once_async
        messages = [await prepare(it) for it in (*continuation.parts, continuation.then)]
        batch = _batch_of(parent, messages)
        if (opened := await sender.in_thread(routes.open, parent, batch)) is None:
            return
        for window in _windows(opened.batch, batch.messages):
            sends = map(sender.send, window)
            _raise_first_error(await asyncio.gather(*sends, return_exceptions=True))
        await sender.in_thread(routes.close, parent, opened)

    async def results(self, final: Envelope, definition: object) -> AsyncIterator[Any]:
        sender, routes = self._jobs._sender, self._jobs._continuation_routes
        start: int | None = 0
        while start is not None:
            page = await sender.in_thread(routes.part_results, final, start)
            for result in _decoded(page, start, definition):
                yield result
            start = page.next


def _batch_of(parent: Envelope, messages: Iterable[Message]) -> Batch:
    """The last message is the final job. The broker names the batch later."""
    try:
        *parts, then = (_inherit_tenant(it, parent.fairness_key) for it in messages)
        if any(it.idempotency_key is not None for it in parts):
            raise InvalidArgumentError("a part takes no idempotency_key or track")
        return Batch("", parts, then, always=False)
    except InvalidArgumentError as error:
        raise PermanentError(f"the continuation cannot be sent: {error}") from None


def _inherit_tenant(message: Message, tenant: str) -> Message:
    if (own := tenant_of(message)) not in ("", tenant):
        raise invalid("a job's tenant", own, f"it must be the parent's, {tenant!r}")
    return with_tenant(message, tenant)


def _windows(batch: str, parts: list[Message]) -> Iterator[list[Message]]:
    def label(index: int, part: Message) -> Message:
        key = f"{batch}:{index}"
        headers = {**(part.headers or {}), BATCH_HEADER: batch, TRACK_HEADER: key}
        return replace(part, headers=headers, idempotency_key=key)

    for window in batched(enumerate(parts), WINDOW_JOBS, strict=False):
        yield [label(*it) for it in window]


def _raise_first_error(outcomes: Iterable[object]) -> None:
    for it in outcomes:
        if isinstance(it, BaseException):
            raise it


def _decoded(page: PartsPage, start: int, definition: object) -> Iterator[Any]:
    return_type = spec_of("the definition", definition).return_type
    for index, (result, reason) in enumerate(page.results, start):
        if reason is not None:
            raise NoResultError(f"part {index} has no result: {reason}")
        yield return_type.decode(result, f"the result of part {index}")
