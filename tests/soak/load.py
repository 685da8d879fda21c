"""Fila clients of the Python SDK, which send to every queue and work on every queue."""

import asyncio
import itertools
import time
import uuid
from collections import Counter, defaultdict
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress

from tanda import TandaError, fila
from tanda.management import Management

from cluster import API_KEY, Cluster, Node

# The cluster places one in each data group.
QUEUES = ["first", "second", "third"]
MESSAGE_BYTES = 4000
SEND_PAUSE_S = 0.3


class Load:
    def __init__(self, cluster: Cluster) -> None:
        self.confirmed: set[str] = set()
        self.received: Counter[str] = Counter()
        self._cluster = cluster
        # The times of each client's progress, by its first node and the queue.
        self._confirms: defaultdict[tuple[Node, str], list[float]] = defaultdict(list)
        self._deliveries: defaultdict[tuple[Node, str], list[float]] = defaultdict(list)
        management = Management(cluster.nodes[0].url, api_key=API_KEY)
        for queue in QUEUES:
            management.ensure_queue(queue, {"max-attempts": 20})

    @asynccontextmanager
    async def running(self, *, sends: bool = True) -> AsyncIterator[None]:
        """Run one new client for each node. It has all addresses, and that node's comes first."""
        async with AsyncExitStack() as stack:
            for node in self._cluster.nodes:
                addresses = [f"{it.machine.ip}:5555" for it in (node, *self._cluster.others(node))]
                client = fila.AsyncClient(addresses, api_key=API_KEY, resend=True)
                await stack.enter_async_context(client)
                for queue in QUEUES:
                    await self._work(client, node, queue)
                    if sends:
                        stack.callback(asyncio.create_task(self._send(client, node, queue)).cancel)
            yield

    def longest_stall(self, nodes: list[Node], since: float) -> tuple[float, str]:
        """The longest time without progress for these nodes' clients, and what stood still."""
        series: dict[str, list[float]] = {}
        for queue in QUEUES:
            # The workers of a queue compete, so only their deliveries together must continue.
            deliveries = (at for it in nodes for at in self._deliveries[it, queue])
            series[f"deliveries of {queue}"] = sorted(deliveries)
            for node in nodes:
                series[f"confirms of {queue} at node {node.id}"] = self._confirms[node, queue]
        return max((_longest_gap(times, since), name) for name, times in series.items())

    async def _send(self, client: fila.AsyncClient, node: Node, queue: str) -> None:
        while True:
            key = uuid.uuid4().hex
            with suppress(TandaError):
                message = fila.Message(queue, key.ljust(MESSAGE_BYTES), idempotency_key=key)
                await client.producer.send(message)
                self.confirmed.add(key)
                self._confirms[node, queue].append(time.monotonic())
            await asyncio.sleep(SEND_PAUSE_S)

    async def _work(self, client: fila.AsyncClient, node: Node, queue: str) -> None:
        async def handle(delivery: fila.AsyncDelivery) -> None:
            self.received[delivery.payload.decode().rstrip()] += 1
            self._deliveries[node, queue].append(time.monotonic())

        await client.consumer.work(queue, handle, concurrency=8)


def _longest_gap(times: list[float], since: float) -> float:
    points = [since, *(it for it in times if it > since), time.monotonic()]
    return max(end - start for start, end in itertools.pairwise(points))
