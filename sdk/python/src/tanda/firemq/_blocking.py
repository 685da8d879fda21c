"""The blocking client, a facade of the asyncio client."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import timedelta
from typing import Self, Unpack

from .._arguments import Duration
from .._backend import Backend, Backends
from .._errors import ClosedError, TandaError
from .._facade import Facade, blocking, receive
from .._future import Future
from .._options import Options, State
from .._portal import Portal
from ._client import DEFAULT_URL, Arguments, AsyncClient
from ._message import Delivery, Message
from ._subscription import AsyncSubscription


class Subscription(Facade[AsyncSubscription]):
    """An iterator of deliveries. Leaving its `with` block cancels it."""

    def receive(self, timeout: Duration | None = None) -> Delivery | None:
        """Return the next delivery, or None after `timeout`, a cancel or a close.

        The subscription survives reconnects. If it ends otherwise, this method raises the reason.
        """
        return receive(self._portal, self._inner, timeout)

    def cancel(self) -> None:
        """Stop the deliveries, and requeue those not yet taken. The others can still be settled."""
        with suppress(ClosedError):
            self._portal.run(self._inner.cancel())

    def __iter__(self) -> Iterator[Delivery]:
        return iter(self.receive, None)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.cancel()


class Client:
    """A connected, thread-safe FireMQ client. Leaving its `with` block closes it.

    A background thread does the I/O, so heartbeats continue while the application is busy. The
    arguments and the behaviour after a reconnect are those of `AsyncClient`. In a forked child,
    the first call opens another connection, without the parent's exclusive queues.
    """

    def __init__(
        self,
        url: str = DEFAULT_URL,
        *,
        heartbeat: int | timedelta = 30,
        external_auth: bool = False,
        **options: Unpack[Options],
    ) -> None:
        def create() -> Backend[AsyncClient, bytearray, None]:
            client = AsyncClient(url, heartbeat=heartbeat, external_auth=external_auth, **options)
            return Backend(client, client._publisher.submit)

        self._backends = Backends(create)

    @property
    def state(self) -> State:
        return self._backends.state

    @property
    def _portal(self) -> Portal:
        return self._backends.current().portal

    @property
    def _inner(self) -> AsyncClient:
        return self._backends.current().client

    def close(self, timeout: Duration = 10) -> None:
        """Wait up to `timeout` for pending confirms, and close. Unsettled messages are requeued."""
        self._backends.close(timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    declare_exchange = blocking(AsyncClient.declare_exchange)
    check_exchange = blocking(AsyncClient.check_exchange)
    delete_exchange = blocking(AsyncClient.delete_exchange)
    declare_queue = blocking(AsyncClient.declare_queue)
    temporary_queue = blocking(AsyncClient.temporary_queue)
    check_queue = blocking(AsyncClient.check_queue)
    delete_queue = blocking(AsyncClient.delete_queue)
    purge_queue = blocking(AsyncClient.purge_queue)
    bind = blocking(AsyncClient.bind)
    unbind = blocking(AsyncClient.unbind)
    get = blocking(AsyncClient.get)

    def publish(self, message: Message, *, confirm: bool = True) -> None:
        """Publish a message, and wait for the broker's confirm, unless `confirm` is false.

        Raises `NackedError` or `UnroutableError`. Publishers wait while the broker has an alarm.
        """
        backend = self._backends.current()
        backend.pipeline.after(lambda: backend.client.publish(message, confirm=confirm))

    def submit(self, message: Message) -> Future[None]:
        """Start publishing a message, and return a future of its confirm.

        The call waits only while too many messages are unconfirmed.
        """
        backend = self._backends.current()
        return backend.pipeline.submit(backend.client._publisher.encode(message))

    def publish_batch(self, messages: Iterable[Message]) -> list[TandaError | None]:
        """Publish the messages in order, and return the error of each, or None for a confirm."""
        batch = list(messages)  # A slow generator must not run on the event loop.
        backend = self._backends.current()
        return backend.pipeline.after(lambda: backend.client.publish_batch(batch))

    def subscribe(
        self,
        queue: str,
        *,
        prefetch: int = 100,
        auto_ack: bool = False,
        exclusive: bool = False,
        tag: str = "",
        arguments: Arguments = None,
    ) -> Subscription:
        """Subscribe to a queue, with at most `prefetch` unsettled deliveries.

        With `auto_ack`, the broker removes each message as it sends it.
        """
        opening = self._inner.subscribe(
            queue,
            prefetch=prefetch,
            auto_ack=auto_ack,
            exclusive=exclusive,
            tag=tag,
            arguments=arguments,
        )
        return Subscription(self._portal, self._portal.run(opening))
