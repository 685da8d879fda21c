"""The asyncio client."""

import asyncio
import itertools
import math
import ssl
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta
from typing import Any, NamedTuple, Self, Unpack

from .._arguments import Duration, require_count, to_seconds
from .._errors import (
    ClosedError,
    ConnectionLostError,
    InvalidArgumentError,
    ServerError,
    TandaError,
)
from .._fork import keep_inherited
from .._options import Options, Settings, State
from .._reconnector import Reconnector
from .._window import submit_all
from ._connector import Connector
from ._endpoint import parse_hosts
from ._message import Delivery, Message
from ._publisher import Publisher
from ._recovery import Recovery
from ._session import FireSession
from ._subscription import AsyncSubscription
from ._topology import Topology
from ._wire import Header, Op

DEFAULT_URL = "fire://127.0.0.1"
_NOT_FOUND = 404

Arguments = Mapping[str, Any] | None


class Queue(NamedTuple):
    """A queue's name, and its counts of ready messages and of consumers."""

    name: str
    messages: int
    consumers: int


class AsyncClient:
    """A FireMQ client for asyncio. `async with` connects and closes it.

    After a reconnect, the client restores its exchanges, queues, bindings and subscriptions. A
    server-named queue then has a new name, but the client still accepts the first one.

    Args:
        url: `fire://USER:PASSWORD@HOST:PORT/VHOST`, or `ws://...:PORT/fire?vhost=VHOST`;
            `fires` and `wss` add TLS. The user and the password default to `guest`.
            For a cluster, list each `HOST:PORT`, with commas between them.
        heartbeat: The heartbeat interval to propose, in seconds.
        external_auth: Whether to log in with the client certificate, not with a password.
        options: See `tanda.Options`.
    """

    def __init__(
        self,
        url: str = DEFAULT_URL,
        *,
        heartbeat: int | timedelta = 30,
        external_auth: bool = False,
        **options: Unpack[Options],
    ) -> None:
        self._endpoints = parse_hosts(url)
        endpoint = self._endpoints[0]
        settings = Settings.of(options)
        if settings.tls and not endpoint.secure:
            raise InvalidArgumentError("tls is set, but the URL's scheme is not fires or wss")
        if endpoint.secure and not settings.tls:
            settings = replace(settings, tls=ssl.create_default_context())
        if settings.token and (external_auth or endpoint.password != "guest"):
            raise InvalidArgumentError(
                "the credentials are ambiguous; pass token without a password or external_auth"
            )
        self._settings = settings
        self._heartbeat = math.ceil(to_seconds("heartbeat", heartbeat))
        self._external_auth = external_auth
        self._subscription_ids = itertools.count(1)
        self._create_parts()

    def _create_parts(self) -> None:
        self._connector = Connector(
            self._endpoints, self._heartbeat, self._external_auth, self._settings
        )
        self._reconnector = Reconnector(self._dial, self._settings, self._on_closed)
        self._reconnector.replace = self._replace_parts
        self._reconnector.finish_recovery = self._finish_recovery
        self._recovery: Recovery | None = None
        self._closing = False
        self._topology = Topology()
        self._publisher = Publisher(self._reconnector, self._topology, self._settings)
        self._subscriptions: list[AsyncSubscription] = []

    def _replace_parts(self) -> Reconnector[FireSession]:
        keep_inherited(self)
        self._create_parts()
        return self._reconnector

    @property
    def state(self) -> State:
        return self._reconnector.state

    async def connect(self) -> Self:
        """Connect to the first node that serves. The call fails once every address has failed."""
        await self._reconnector.start()
        return self

    async def close(self, timeout: Duration = 10) -> None:
        """Wait up to `timeout` for pending confirms, and close. Unsettled messages are requeued."""
        timeout = to_seconds("timeout", timeout)
        if self._reconnector.inherited:
            return
        self._closing = True
        error = ClosedError("the client is closed")
        for subscription in list(self._subscriptions):
            subscription._end()
            subscription._buffer.clear()
        try:
            with suppress(TimeoutError, TandaError):
                async with asyncio.timeout(timeout if self._reconnector.live else 0):
                    await self._publisher.window.drained()
                    if session := self._reconnector.live:
                        await self._reconnector.stop()
                        await session.goodbye()
        finally:
            await self._reconnector.stop()
            if self._reconnector.session:
                await self._reconnector.session.link.close(error)

    async def __aenter__(self) -> Self:
        return await self.connect()

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def declare_exchange(
        self,
        name: str,
        type: str = "direct",
        *,
        durable: bool = True,
        auto_delete: bool = False,
        internal: bool = False,
        arguments: Arguments = None,
    ) -> None:
        """Create a `direct`, `fanout`, `topic` or `headers` exchange, unless it exists."""
        flags = {"durable": durable, "auto_delete": auto_delete, "internal": internal}
        header = {"name": name, "type": type, "args": dict(arguments or {}), **flags}
        await self._request(Op.DECLARE_EXCHANGE, header)
        self._topology.exchanges[name] = header

    async def check_exchange(self, name: str) -> None:
        """Raise `ServerError` with the code 404 unless the exchange exists."""
        await self._request(Op.DECLARE_EXCHANGE, {"name": name, "passive": True})

    async def delete_exchange(self, name: str, *, if_unused: bool = False) -> None:
        """Delete an exchange and its bindings."""
        await self._request(Op.DELETE_EXCHANGE, {"name": name, "if_unused": if_unused})
        self._topology.forget_exchange(name)

    async def declare_queue(
        self,
        name: str,
        *,
        durable: bool = True,
        exclusive: bool = False,
        auto_delete: bool = False,
        arguments: Arguments = None,
    ) -> Queue:
        """Create a queue, unless it exists. If `name` is empty, the broker chooses one."""
        flags = {"durable": durable, "exclusive": exclusive, "auto_delete": auto_delete}
        header = {"name": name, "args": dict(arguments or {}), **flags}
        queue = _queue(await self._request(Op.DECLARE_QUEUE, header))
        self._topology.queues[queue.name] = header
        return queue

    async def temporary_queue(self) -> str:
        """Create a queue that only this client can use and that ends with it; return its name."""
        return (await self.declare_queue("", durable=False, exclusive=True)).name

    async def check_queue(self, name: str) -> Queue:
        """Return a queue's current name and counts, or raise `ServerError` with the code 404."""
        return _queue(await self._queue_request(Op.DECLARE_QUEUE, name, passive=True))

    async def delete_queue(
        self, name: str, *, if_unused: bool = False, if_empty: bool = False
    ) -> int:
        """Delete a queue, and return how many messages it had."""
        first_name = self._topology.original(name)
        reply = await self._queue_request(
            Op.DELETE_QUEUE, name, if_unused=if_unused, if_empty=if_empty
        )
        self._topology.forget_queue(first_name)
        return _queue(reply).messages

    async def purge_queue(self, name: str) -> int:
        """Delete a queue's ready messages, and return how many there were."""
        return _queue(await self._queue_request(Op.PURGE_QUEUE, name)).messages

    async def bind(
        self,
        exchange: str,
        queue: str | None = None,
        routing_key: str = "",
        *,
        to_exchange: str | None = None,
        arguments: Arguments = None,
    ) -> None:
        """Route an exchange's matching messages to `queue` or to `to_exchange`."""
        binding = self._binding(exchange, queue, routing_key, to_exchange, arguments)
        await self._request(Op.BIND, binding)
        self._topology.bind(binding)

    async def unbind(
        self,
        exchange: str,
        queue: str | None = None,
        routing_key: str = "",
        *,
        to_exchange: str | None = None,
        arguments: Arguments = None,
    ) -> None:
        """Remove the binding that `bind` created with the same arguments."""
        binding = self._binding(exchange, queue, routing_key, to_exchange, arguments)
        await self._request(Op.UNBIND, binding)
        self._topology.unbind(binding)

    async def publish(self, message: Message, *, confirm: bool = True) -> None:
        """Publish a message, and wait for the broker's confirm, unless `confirm` is false.

        Raises `NackedError` or `UnroutableError`. Publishers wait while the broker has an alarm.
        """
        if confirm:
            await (await self.submit(message))
        elif message.mandatory:
            raise InvalidArgumentError("mandatory requires confirm; omit one of the two options")
        else:
            await self._publisher.post(await self._encode(message, confirm=False))

    async def submit(self, message: Message) -> asyncio.Future[None]:
        """Start publishing a message, and return a future of its confirm.

        The call waits while `max_in_flight` messages are unconfirmed.
        """
        future: asyncio.Future[None] = asyncio.Future()
        await self._publisher.submit(await self._encode(message), future)
        return future

    async def publish_batch(self, messages: Iterable[Message]) -> list[TandaError | None]:
        """Publish the messages in order, and return the error of each, or None for a confirm."""
        return await submit_all(messages, self.submit)

    async def subscribe(
        self,
        queue: str,
        *,
        prefetch: int = 100,
        auto_ack: bool = False,
        exclusive: bool = False,
        tag: str = "",
        arguments: Arguments = None,
    ) -> AsyncSubscription:
        """Subscribe to a queue, with at most `prefetch` unsettled deliveries.

        With `auto_ack`, the broker removes each message as it sends it.
        """
        require_count("prefetch", prefetch)
        request = {
            "sub": next(self._subscription_ids),
            "queue": self._topology.original(queue),
            "credit": prefetch,
            "no_ack": auto_ack,
            "exclusive": exclusive,
            "tag": tag,
            "args": dict(arguments or {}),
        }
        subscription = AsyncSubscription(request, self._on_unsubscribed)
        session = await self._reconnector.wait()
        await subscription._open(session, self._topology.current(subscription.queue))
        if not subscription._ended:
            self._subscriptions.append(subscription)
        return subscription

    async def get(self, queue: str, *, auto_ack: bool = False) -> Delivery | None:
        """Take one message, or return None if the queue is empty."""
        session = await self._reconnector.wait()
        request = {"queue": self._topology.current(queue), "no_ack": auto_ack}
        header, body = await session.request(Op.GET, request)
        if header.get("empty"):
            return None
        delivery = Delivery(session, header, body)
        if not auto_ack:
            session.unsettled[delivery._tag] = None
        return delivery

    async def _encode(self, message: Message, *, confirm: bool = True) -> bytearray:
        if not self._reconnector.live:
            await self._reconnector.wait()  # A reconnect may rename a queue that the message names.
        return self._publisher.encode(message, confirm=confirm)

    async def _request(self, op: Op, header: Header) -> Header:
        session = await self._reconnector.wait()
        return (await session.request(op, self._topology.resolved(header)))[0]

    async def _queue_request(self, op: Op, name: str, **flags: bool) -> Header:
        await self._reconnector.wait()  # A reconnect may rename the queue.
        return await self._request(op, {"name": self._topology.current(name), **flags})

    def _binding(
        self, source: str, queue: str | None, key: str, exchange: str | None, arguments: Arguments
    ) -> Header:
        if (queue is None) == (exchange is None):
            raise InvalidArgumentError("a binding needs either queue or to_exchange")
        target = {"queue": self._topology.original(queue)} if queue else {"to_exchange": exchange}
        return {"exchange": source, "key": key, "args": dict(arguments or {}), **target}

    async def _dial(self) -> FireSession:
        session = await self._connector.connect()
        session.confirms = self._publisher
        link = session.link
        try:
            if lost := self._reconnector.session:
                self._recovery = Recovery(self._topology, session, lost, self._subscriptions)
                await self._recovery.run_pass()
            if link.error:
                raise link.error._copy()
        except BaseException:
            link.abort(ConnectionLostError("the client could not restore its subscriptions"))
            raise
        self._publisher.resume(session)
        return session

    async def _finish_recovery(self) -> bool:
        if self._recovery:
            await self._recovery.retry()
            self._recovery = None
        return self._reconnector.live is not None and not self._closing

    def _on_unsubscribed(self, subscription: AsyncSubscription) -> None:
        self._subscriptions = [it for it in self._subscriptions if it is not subscription]
        queue, error = subscription.queue, subscription._error
        deleted = isinstance(error, ServerError) and error.code == _NOT_FOUND
        unused = all(it.queue != queue for it in self._subscriptions)
        if deleted or (unused and self._topology.queues.get(queue, {}).get("auto_delete")):
            self._topology.forget_queue(queue)

    def _crash(self, cause: BaseException) -> None:
        self._reconnector.crash(cause)

    def _on_closed(self, error: TandaError) -> None:
        for subscription in self._subscriptions:
            subscription._end(error)
        self._publisher.fail_all(error)


def _queue(reply: Header) -> Queue:
    return Queue(reply.get("name", ""), reply.get("messages", 0), reply.get("consumers", 0))
