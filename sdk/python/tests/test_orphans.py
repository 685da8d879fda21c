"""`recipes/test_worker_command.py` settles the jobs of dead processes on a real broker."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
from manual_peer import manual_peer
from peer import TIMEOUT
from queue_peer import queue_peer

from tanda import TandaError
from tanda.fila import AsyncClient
from tanda.fila._orphans import Orphans
from tanda.fila._owner import OwnerId
from tanda.fila._wire import ErrorCode, Op


def test_a_broker_without_owners_gets_no_settlement() -> None:
    """It would apply a nack to whichever worker has the job now."""

    async def main(address: str) -> None:
        async with AsyncClient(address) as client:
            with pytest.raises(TandaError, match="owners of leases"):
                Orphans(client)

    with queue_peer() as peer:
        asyncio.run(main(peer.address))


def test_the_connection_outlasts_a_delivery_that_follows_the_cancel() -> None:
    async def main() -> None:
        async with AsyncClient(peer.address) as client:
            await Orphans(client).requeue_all("jobs", OwnerId(b"12345678", 1))

    with manual_peer() as peer, ThreadPoolExecutor(1) as pool:
        requeueing = pool.submit(asyncio.run, main())
        link = peer.accept()
        link.answer(link.expect(Op.CONSUME))
        settlement = link.expect(Op.ACK)
        assert [it.op for it in link.frames] == [Op.CANCEL_CONSUME]
        link.answer(settlement, ErrorCode.MESSAGE_NOT_FOUND)
        requeueing.result(TIMEOUT)
