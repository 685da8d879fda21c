"""Connects to Fila at the first use, and sends messages. It creates their missing queues."""

import asyncio
import os
import threading
from collections.abc import Callable
from time import monotonic
from typing import Any, TypeVar

from .._arguments import Duration, to_seconds
from .._errors import ServerError
from .._options import State
from ..fila import AsyncClient, Client, Message, Receipt
from ..management import AsyncManagement, JobBatch, Management
from ._batch import Batch
from ._failure import SharedFailure
from ._queues import Queues, is_missing_queue

T = TypeVar("T")


class Sender:
    def __init__(self, fila: dict[str, Any], management: Management, queues: Queues) -> None:
        self._arguments = fila
        self._management = management
        self._queues = queues
        self._client: Client | None = None
        self._failure = SharedFailure()
        # Each process has its own lock, because another thread may hold it at a fork.
        self._locks: dict[int, threading.RLock] = {}

    def client(self) -> Client:
        """Return a connected client. One that has stopped for good is replaced."""
        if (client := self._client) and client.state is not State.CLOSED:
            return client
        began = monotonic()
        with self._locks.setdefault(os.getpid(), threading.RLock()):
            if (previous := self._client) and previous.state is not State.CLOSED:
                return previous
            with self._failure.attempt(began):
                client = self._client = Client(**self._arguments)
        if previous:  # Its handlers may need the lock before they end.
            previous.close(0)
        return client

    def send(self, message: Message) -> Receipt:
        adapted = self._queues.adapt(message)
        try:
            return self.client().producer.send(adapted)
        except ServerError as error:
            if not is_missing_queue(error):
                raise
        return self.client().producer.send(self._queues.recreate(message))

    def send_batch(self, batch: Batch) -> JobBatch:
        arguments = batch.prepare(self._queues)
        return self._management.send_job_batch(self.client().producer, **arguments)

    def close(self, timeout: Duration) -> None:
        if self._client:
            self._client.close(timeout)


class AsyncSender:
    """Each event loop has its own client, because a module outlives the loops of tests."""

    def __init__(self, fila: dict[str, Any], management: AsyncManagement, queues: Queues) -> None:
        self._arguments = fila
        self._management = management
        self._queues = queues
        self._clients: dict[asyncio.AbstractEventLoop, AsyncClient] = {}
        self._locks: dict[asyncio.AbstractEventLoop, asyncio.Lock] = {}
        self._failure = SharedFailure()

    async def client(self) -> AsyncClient:
        loop = asyncio.get_running_loop()
        if (client := self._clients.get(loop)) and client.state is not State.CLOSED:
            return client
        for ended in [it for it in list(self._locks) if it.is_closed()]:
            self._clients.pop(ended, None)
            self._locks.pop(ended, None)
        began = monotonic()
        async with self._locks.setdefault(loop, asyncio.Lock()):
            if (client := self._clients.get(loop)) is None or client.state is State.CLOSED:
                with self._failure.attempt(began):
                    client = self._clients[loop] = await AsyncClient(**self._arguments).connect()
            return client

    async def send(self, message: Message) -> Receipt:
        queues = self._queues
        adapted = queues.adapt_cached(message) or await self.in_thread(queues.adapt, message)
        producer = (await self.client()).producer
        try:
            return await producer.send(adapted)
        except ServerError as error:
            if not is_missing_queue(error):
                raise
        return await producer.send(await self.in_thread(queues.recreate, message))

    async def send_batch(self, batch: Batch) -> JobBatch:
        arguments = await self.in_thread(batch.prepare, self._queues)
        return await self._management.send_job_batch((await self.client()).producer, **arguments)

    async def in_thread(self, function: Callable[..., T], *args: object) -> T:
        """Run a function that makes HTTP requests."""
        return await self._management._run(function, *args)

    async def close(self, timeout: Duration) -> None:
        deadline = monotonic() + to_seconds("timeout", timeout)
        if client := self._clients.get(asyncio.get_running_loop()):
            await client.close(timeout)
        await self._management._wait_for_requests(deadline - monotonic())
