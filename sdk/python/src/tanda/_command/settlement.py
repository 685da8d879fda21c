"""Ends the leases of a dead worker process, also through an outage of the broker."""

import asyncio
from collections.abc import Callable
from typing import Any

from .._errors import TandaError
from ..fila import AsyncClient
from ..fila._observer import Run
from ..fila._orphans import Orphans
from ..fila._owner import OwnerId
from .log import log

_FIRST_DELAY, _LONGEST_DELAY = 0.1, 1


class Settlement:
    def __init__(
        self, pid: int, failures: list[tuple[Run, str]], owners: dict[bytes, tuple[str, OwnerId]]
    ) -> None:
        self._pid = pid
        self._failures = failures
        self._owners = owners

    async def run(self, client_arguments: dict[str, Any], may_repeat: Callable[[], bool]) -> None:
        """A restart or a new leader renews every lease, so no outage outlasts them."""
        delay = _FIRST_DELAY
        while self._failures or self._owners:
            try:
                async with AsyncClient(**client_arguments) as client:
                    await self._settle(Orphans(client))
            except TandaError as error:
                if not ((error.retryable or error.outcome_unknown) and may_repeat()):
                    text = "the leases of the process %s will expire, which uses their attempts: %s"
                    log.warning(text, self._pid, error)
                    return
                if delay == _FIRST_DELAY:
                    text = "waiting for the broker to return the jobs of the process %s: %s"
                    log.warning(text, self._pid, error)
                await asyncio.sleep(delay)
                delay = min(2 * delay, _LONGEST_DELAY)

    async def _settle(self, orphans: Orphans) -> None:
        # A failed job must not be requeued, so the failures come first.
        while self._failures:
            await orphans.fail(*self._failures[-1])
            self._failures.pop()
        for worker, (queue, owner) in list(self._owners.items()):
            # A repeat needs a later epoch, in case this attempt receives a job.
            self._owners[worker] = queue, owner._replace(epoch=owner.epoch + 1)
            await orphans.requeue_all(queue, owner)
            del self._owners[worker]
