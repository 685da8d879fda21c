"""Connects to Fila at the first use, and sends messages. It creates their missing queues."""

import asyncio
import os
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from time import monotonic
from typing import Any

from .._arguments import Duration, to_seconds, to_timeout
from .._cancel import cancel_all
from .._errors import ClosedError, ServerError, TandaError
from .._options import Settings, State
from .._thread import start_thread
from ..fila import AsyncClient, Message, Receipt
from ..management import Management
from ._queues import Queues, is_missing_queue
from ._shared import Outcome, SharedCalls
from ._wait import Wait
lazy from ..fila import Client
lazy from ..management import AsyncManagement, JobBatch
lazy from ._batch import Batch
lazy from ._line import Line

_CONNECTING, _SENDING = "the connection attempt", "the send"


class _BaseSender:
    def __init__(
        self, fila: dict[str, Any], management: Management, queues: Queues, limit: Duration | None
    ) -> None:
        self._arguments = fila = dict(fila)
        self._queues = queues
        self._limit = None if limit is None else to_timeout("reconnect_wait", limit)
        # A short limit for sends must not shorten the shutdown of the workers.
        fila["reconnect_wait"] = max(self._limit or 0, Settings.reconnect_wait)
        if upgrade := fila.get("upgrade"):
            fila["upgrade"] = replace(upgrade, on_connected=management._http.hosts.prefer)


class Sender(_BaseSender):
    """Each process has its own client."""

    def __init__(
        self, fila: dict[str, Any], management: Management, queues: Queues, limit: Duration | None
    ) -> None:
        super().__init__(fila, management, queues, limit)
        self._management = management
        self._clients: dict[int, Client] = {}
        # The connecting thread cannot import the class while its caller holds the import lock.
        self._create_client = partial(Client, **self._arguments)
        self._connecting: SharedCalls[Client] = SharedCalls()

    def client(self, wait: Wait | None = None) -> Client:
        """Return a connected client. One that has stopped for good is replaced."""
        return self._live() or (wait or Wait()).result(
            self._connecting.start(self._connect), _CONNECTING
        )

    def send(self, message: Message) -> Receipt:
        queues, wait = self._queues, self._wait()
        adapted = queues.adapt_cached(message) or wait.repeat(partial(queues.adapt, message, wait))
        try:
            return self._send(adapted, wait)
        except ServerError as error:
            if not is_missing_queue(error):
                raise
        return self._send(wait.repeat(partial(queues.recreate, message, wait)), wait)

    def send_each(self, messages: list[Message]) -> list[Receipt | BaseException]:
        """Send the messages concurrently. They share the time limit of one send."""
        wait = self._wait()
        try:
            producer = wait.repeat(partial(self.client, wait)).producer
        except TandaError as error:
            return [error] * len(messages)
        adapted = self._adapt_each(messages, wait)
        valid = [it for it in adapted if isinstance(it, Message)]
        seconds = wait.limit and wait.remaining
        receipts = iter(producer._send_each(valid, seconds, wait.overdue(_SENDING)))
        results = [next(receipts) if isinstance(it, Message) else it for it in adapted]
        for index, result in enumerate(results):
            if isinstance(result, ServerError) and is_missing_queue(result):
                try:  # A single send creates the queue again.
                    results[index] = self.send(messages[index])
                except TandaError as error:
                    results[index] = error
                    if error.retryable:
                        break
        return results

    def send_batch(self, batch: Batch) -> JobBatch:
        wait = self._wait()
        arguments = wait.repeat(partial(batch.prepare, self._queues, wait))
        client = wait.repeat(partial(self.client, wait))
        return self._management.send_job_batch(client.producer, **arguments)

    def close(self, timeout: Duration) -> None:
        def close_late(connected: Outcome[Client]) -> None:
            if isinstance(client := connected.result(), Client):
                client.close(0)

        connecting = self._connecting.running()
        if client := self._clients.get(os.getpid()):
            client.close(timeout)
        if connecting:  # It may have outlasted the wait of its send.
            connecting.add_done_callback(close_late)
        self._management.close()

    def _wait(self) -> Wait:
        return Wait(self._limit, has_connected=bool(self._clients))

    def _adapt_each(self, messages: list[Message], wait: Wait) -> list[Message | TandaError]:
        queues = self._queues
        results: list[Message | TandaError] = []
        for it in messages:
            try:
                results.append(
                    queues.adapt_cached(it) or wait.repeat(partial(queues.adapt, it, wait))
                )
            except TandaError as error:
                # After an outage, each further message would wait as long again.
                results += [error] * (len(messages) - len(results) if error.retryable else 1)
                if error.retryable:
                    break
        return results

    def _send(self, message: Message, wait: Wait) -> Receipt:
        producer = (self._live() or wait.repeat(partial(self.client, wait))).producer
        if wait.limit is None:
            return producer.send(message)
        return producer._send_within(message, wait.remaining, wait.overdue(_SENDING))

    def _live(self) -> Client | None:
        client = self._clients.get(os.getpid())
        return client if client and client.state is not State.CLOSED else None

    def _connect(self) -> Client:
        if client := self._live():  # An earlier attempt has just succeeded.
            return client
        previous = self._clients.get(os.getpid())
        client = self._clients[os.getpid()] = self._create_client()
        if previous:  # Its handlers may wait for the new client before they end.
            start_thread(partial(previous.close, 0))
        return client


class AsyncSender(_BaseSender):
    """Each event loop has its own client, because a module outlives the loops of tests."""

    def __init__(
        self,
        fila: dict[str, Any],
        management: AsyncManagement,
        queues: Queues,
        limit: Duration | None,
    ) -> None:
        super().__init__(fila, management._inner, queues, limit)
        self._management = management
        self._clients: dict[asyncio.AbstractEventLoop, AsyncClient] = {}
        self._connecting: dict[
            asyncio.AbstractEventLoop, asyncio.Task[AsyncClient | TandaError]
        ] = {}
        self._lines: dict[tuple[asyncio.AbstractEventLoop, str], Line] = {}

    async def client(self) -> AsyncClient:
        if client := self._live():
            return client
        for ended in [it for it in list(self._connecting) if it.is_closed()]:
            self._clients.pop(ended, None)
            self._connecting.pop(ended, None)
        loop = asyncio.get_running_loop()
        if (task := self._connecting.get(loop)) is None or task.done():
            task = self._connecting[loop] = loop.create_task(self._connect(), name="tanda-connect")
        await asyncio.wait([task])  # The attempt outlasts a short wait, so a later send can use it.
        result = ClosedError("the client is closed") if task.cancelled() else task.result()
        if isinstance(result, TandaError):
            raise result._copy()
        return result

    async def send(self, message: Message) -> Receipt:
        queues, wait = self._queues, self._wait()
        # A refresh in the background may need this loop for its token.
        self._management._loop = loop = asyncio.get_running_loop()
        client = None if self._lines and (loop, message.queue) in self._lines else self._live()
        if not (client and (adapted := queues.adapt_cached(message))):
            client, adapted = None, await self._adapt_in_order(message, wait)
        try:
            return await self._send(adapted, wait, client)
        except ServerError as error:
            if not is_missing_queue(error):
                raise
        return await self._send(await self._request(wait, queues.recreate, message), wait)

    async def send_batch(self, batch: Batch) -> JobBatch:
        wait = self._wait()
        arguments = await self._request(wait, batch.prepare, self._queues)
        client = await wait.repeat_async(self.client, _CONNECTING)
        return await self._management.send_job_batch(client.producer, **arguments)

    async def in_thread[T](self, function: Callable[..., T], *args: object) -> T:
        """Run a function that makes HTTP requests."""
        return await self._management._run(function, *args)

    async def close(self, timeout: Duration) -> None:
        deadline, loop = monotonic() + to_seconds("timeout", timeout), asyncio.get_running_loop()
        await cancel_all([self._connecting.get(loop)])
        if client := self._clients.get(loop):
            await client.close(timeout)
        await self._management._wait_for_requests(deadline - monotonic())
        await self._management.close()

    def _wait(self) -> Wait:
        return Wait(self._limit, has_connected=bool(self._clients))

    async def _adapt_in_order(self, message: Message, wait: Wait) -> Message:
        key = asyncio.get_running_loop(), message.queue
        line = self._lines.setdefault(key, Line())
        try:
            return await line.wait(self._adapt(message, wait))
        finally:
            if not line.length:
                del self._lines[key]

    async def _adapt(self, message: Message, wait: Wait) -> Message:
        """Adapt the message to its queue, and wait for a connection."""
        adapted = self._queues.adapt_cached(message)
        adapted = adapted or await self._request(wait, self._queues.adapt, message)
        await wait.repeat_async(self.client, _CONNECTING)
        return adapted

    async def _request[T](self, wait: Wait, step: Callable[[Any, Wait], T], subject: object) -> T:
        run = partial(self.in_thread, step, subject, wait)
        return await wait.repeat_async(run, "the creation of the queue, or a request for settings,")

    async def _send(
        self, message: Message, wait: Wait, client: AsyncClient | None = None
    ) -> Receipt:
        client = client or self._live() or await wait.repeat_async(self.client, _CONNECTING)
        producer = client.producer
        if wait.limit is None:
            return await producer.send(message)
        return await producer._send_within(message, wait.remaining, wait.overdue(_SENDING))

    def _live(self) -> AsyncClient | None:
        client = self._clients.get(asyncio.get_running_loop())
        return client if client and client.state is not State.CLOSED else None

    async def _connect(self) -> AsyncClient | TandaError:
        """The error is the result, because every caller may have stopped waiting."""
        try:
            client = await AsyncClient(**self._arguments).connect()
        except TandaError as error:
            return error
        self._clients[asyncio.get_running_loop()] = client
        return client
