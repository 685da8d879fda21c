"""Ends the leases of a worker whose process has died.

Both calls name the lease or its owner, so they cannot reach a job that another worker has now.
"""

import asyncio
from contextlib import suppress

from .._errors import LeaseLostError, TandaError
from . import _wire as wire
from ._client import AsyncClient
from ._delivery import REJECT_PREFIX, encode_nack
from ._lease import Lease
from ._observer import Run
from ._owner import Owner, OwnerId


class Orphans:
    def __init__(self, client: AsyncClient) -> None:
        if not client._router.resumable:
            raise TandaError("the broker does not know the owners of leases; upgrade it")
        self._client = client

    async def fail(self, run: Run, error: str) -> None:
        """Fail the attempt as the worker would have, unless its lease has ended."""
        if run.attempt >= run.retries.attempts:
            fields = encode_nack(REJECT_PREFIX + error, 0)
        else:
            delay = run.retries.delay(run.attempt)
            reason = run.retries.reason(error)
            fields = encode_nack(reason, None if delay is None else round(delay * 1000))
        item = run.queue, wire.string(run.queue) + run.id.bytes + fields, True
        reply: asyncio.Future[None] = asyncio.Future()
        with suppress(LeaseLostError):
            await self._client.consumer._leases.nacks.submit(
                item, reply, Lease(run, run.lease, 0, 0)
            )
            await reply

    async def requeue_all(self, queue: str, former: OwnerId) -> None:
        """Return the owner's leases without using an attempt, also those that it never read.

        The broker does that when the owner subscribes again and names no delivery.
        """
        consumer = self._client.consumer
        subscription = await consumer._subscribe(
            queue, 1, (), Owner(consumer._leases.table, former)
        )
        timeout = self._client._router.settings.reconnect_wait
        await subscription._cancel(timeout, await_reconnect=True)
