"""The blocking client, a facade of the asyncio client."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Self, Unpack

from .._errors import ClosedError, TandaError
from .._future import Future
from .._options import Options, State
from .._portal import Facade, Pipeline, Portal, blocking, receive
from ._client import DEFAULT_URL, Arguments, AsyncClient
from ._message import Delivery, Message
from ._subscription import AsyncSubscription


class Subscription(Facade[AsyncSubscription]):
    """An iterator of deliveries. Leaving its `with` block cancels it."""

    def receive(self, timeout: float | None = None) -> Delivery | None:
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


class Client(Facade[AsyncClient]):
    """A connected, thread-safe FireMQ client. Leaving its `with` block closes it.

    A background thread does the I/O, so heartbeats continue while the application is busy. The
    arguments and the behaviour after a reconnect are those of `AsyncClient`.
    """

    def __init__(
        self,
        url: str = DEFAULT_URL,
        *,
        heartbeat: int = 30,
        external_auth: bool = False,
        **options: Unpack[Options],
    ) -> None:
        inner = AsyncClient(url, heartbeat=heartbeat, external_auth=external_auth, **options)
        super().__init__(Portal(), inner)
        self._pipeline = Pipeline(self._portal, inner._publisher.submit)
        try:
            self._portal.run(inner.connect())
        except BaseException:
            self.close()
            raise

    @property
    def state(self) -> State:
        return self._inner.state

    def close(self, timeout: float = 10) -> None:
        """Wait up to `timeout` for pending confirms, and close. Unsettled messages are requeued."""
        self._portal.close(self._pipeline.close(self._inner, timeout))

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
        self._pipeline.after(lambda: self._inner.publish(message, confirm=confirm))

    def submit(self, message: Message) -> Future[None]:
        """Start publishing a message, and return a future of its confirm.

        The call waits only while too many messages are unconfirmed.
        """
        return self._pipeline.submit(self._inner._publisher.encode(message))

    def publish_batch(self, messages: Iterable[Message]) -> list[TandaError | None]:
        """Publish the messages in order, and return the error of each, or None for a confirm."""
        batch = list(messages)  # A slow generator must not run on the event loop.
        return self._pipeline.after(lambda: self._inner.publish_batch(batch))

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
