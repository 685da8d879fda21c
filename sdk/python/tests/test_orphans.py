"""`recipes/test_worker_command.py` settles the jobs of dead processes on a real broker."""

import asyncio

import pytest
from queue_peer import queue_peer

from tanda import TandaError
from tanda.fila import AsyncClient
from tanda.fila._orphans import Orphans


def test_a_broker_without_owners_gets_no_settlement() -> None:
    """It would apply a nack to whichever worker has the job now."""

    async def main(address: str) -> None:
        async with AsyncClient(address) as client:
            with pytest.raises(TandaError, match="owners of leases"):
                Orphans(client)

    with queue_peer() as peer:
        asyncio.run(main(peer.address))
