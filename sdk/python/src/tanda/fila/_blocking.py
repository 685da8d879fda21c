"""The blocking client, a facade of the asyncio client."""

import asyncio
import atexit
import functools
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from time import monotonic
from typing import TYPE_CHECKING, Any, Self, Unpack

from .._arguments import Duration, require_count, to_seconds
from .._backend import Backend, Backends
from .._errors import ClosedError, InvalidArgumentError, TandaError
from .._facade import Facade, blocking, receive
from .._fork import inherited_error
from .._future import Future
from .._options import PRIORITY_HEADER, TTL_HEADER, Options, State
from .._portal import Portal
from ._admin import AsyncAdmin
from ._batcher import Item
from ._client import DEFAULT_ADDRESS, AsyncClient
from ._consumer import AsyncConsumer
from ._delivery import AsyncDelivery, Envelope
from ._message import Message
from ._producer import Receipt
lazy from ._handler import check_handler
lazy from ._observer import Observer
lazy from ._plan import Planner
lazy from ._records import Throttle
lazy from ._runners import ThreadRunner
lazy from ._subscription import AsyncSubscription
lazy from ._threads import HandlerThreads
lazy from ._worker import AsyncWorker

if TYPE_CHECKING:
    from opentelemetry.trace import TracerProvider

_Backend = Backend[AsyncClient, Item, Receipt]


class Client:
    """A connected, thread-safe Fila client. Leaving its `with` block closes it.

    A background thread does the I/O, so keepalives and lease renewals continue while the
    application is busy. In a forked child, the first call opens another connection. The
    arguments are those of `AsyncClient`.
    """

    def __init__(
        self,
        addresses: str | Sequence[str] = DEFAULT_ADDRESS,
        *,
        api_key: str | None = None,
        keepalive: Duration = 5,
        priority_header: str = PRIORITY_HEADER,
        ttl_header: str = TTL_HEADER,
        tracer_provider: TracerProvider | None = None,
        **options: Unpack[Options],
    ) -> None:
        def create() -> _Backend:
            client = AsyncClient(
                addresses,
                api_key=api_key,
                keepalive=keepalive,
                priority_header=priority_header,
                ttl_header=ttl_header,
                tracer_provider=tracer_provider,
                **options,
            )
            batcher = client.producer._batcher
            return Backend(client, batcher.submit, batcher.try_submit)

        self._backends = Backends(create)
        self.producer = Producer(self._backends)
        self.consumer = Consumer(self._backends)
        self.admin = Admin(self._backends)

    @property
    def state(self) -> State:
        return self._backends.state

    def close(self, timeout: Duration = 10) -> None:
        """Stop the workers, wait up to `timeout` for pending sends and settlements, and close."""
        self.consumer._on_closing()
        self._backends.close(timeout)
        atexit.unregister(self.consumer._stop_workers)
        self.consumer._stop_workers()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Producer:
    """Sends messages. Concurrent calls share requests."""

    def __init__(self, backends: Backends[_Backend]) -> None:
        self._backends = backends

    def send(self, message: Message) -> Receipt:
        """Send a message, and return once it is on disk."""
        backend = self._backends.current()
        producer = backend.client.producer
        future: Future[Receipt] = Future()
        if tracing := producer._tracing:
            with tracing.send(message) as span:
                item = producer._encode(span.message)
                span.end_with(future)
        else:
            item = producer._encode(message)
        backend.pipeline.send(item, future)
        return future.result()

    def submit(self, message: Message) -> Future[Receipt]:
        """Start sending a message, and return a future of its receipt.

        The call waits only while too many messages are unconfirmed.
        """
        backend = self._backends.current()
        producer = backend.client.producer
        if tracing := producer._tracing:
            with tracing.send(message) as span:
                return span.end_with(backend.pipeline.submit(producer._encode(span.message)))
        return backend.pipeline.submit(producer._encode(message))

    def send_batch(self, messages: Iterable[Message]) -> list[Receipt | TandaError]:
        """Send the messages in order, and return the receipt or the error of each."""
        batch = list(messages)  # A slow generator must not run on the event loop.
        backend = self._backends.current()
        return backend.pipeline.after(lambda: backend.client.producer.send_batch(batch))

    def _send_each(
        self, messages: Sequence[Message], seconds: float | None, reason: str
    ) -> list[Receipt | BaseException]:
        """Send the messages concurrently, each like `send` or `_send_within`."""
        backend = self._backends.current()
        producer = backend.client.producer
        send: Callable[[Message], Awaitable[Receipt]] = producer.send
        if seconds is not None:
            send = functools.partial(producer._send_within, seconds=seconds, reason=reason)
        return backend.pipeline.after(
            lambda: asyncio.gather(*map(send, messages), return_exceptions=True)
        )

    def _send_within(self, message: Message, seconds: float, reason: str) -> Receipt:
        """Like `send`, but without a span, and fail with `reason` after `seconds`."""

        async def withdraw() -> None:
            producer._batcher.withdraw(future, reason)

        backend = self._backends.current()
        producer = backend.client.producer
        future: Future[Receipt] = Future()
        if seconds > 0:
            backend.pipeline.send(producer._encode(message), future, monotonic() + seconds)
        if not future.done():
            backend.portal.run(withdraw())
        return future.result()


class Delivery(Envelope, Facade[AsyncDelivery]):
    """A leased message. Its methods raise `LeaseLostError` once the lease has ended."""

    def __init__(self, portal: Portal, inner: AsyncDelivery) -> None:
        vars(self).update(vars(inner))
        Facade.__init__(self, portal, inner)

    @functools.cached_property
    def cancelled(self) -> threading.Event:
        """A worker sets this when the handler should return. `cancel_cause` says why."""
        # The worker and the handler must get the same event, even if both ask at once.
        event: threading.Event = vars(self).setdefault("cancelled", threading.Event())
        return event

    ack = blocking(AsyncDelivery.ack)
    nack = blocking(AsyncDelivery.nack)
    reject = blocking(AsyncDelivery.reject)
    postpone = blocking(AsyncDelivery.postpone)
    cool_down = blocking(AsyncDelivery.cool_down)
    requeue = blocking(AsyncDelivery.requeue)
    extend = blocking(AsyncDelivery.extend)

    @contextmanager
    def process(self) -> Iterator[None]:
        """Ack after the block, or nack if it raises, unless the block settles the message."""
        try:
            yield
        except Exception as error:
            if not self._inner._settled:
                self._portal.run(self._inner._fail(error))
            raise
        if not self._inner._settled:
            self.ack()


class Subscription(Facade[Any]):
    """An iterator of deliveries. Leaving its `with` block cancels it."""

    _inner: AsyncSubscription

    def receive(self, timeout: Duration | None = None) -> Delivery | None:
        """Return the next delivery, or None after `timeout`, a cancel or a close.

        The subscription survives reconnects. If it ends otherwise, this method raises the reason.
        """
        delivery = receive(self._portal, self._inner, timeout)
        return Delivery(self._portal, delivery) if delivery else None

    def cancel(self) -> None:
        """Stop the deliveries, and requeue those not yet taken. The others keep their leases."""
        with suppress(ClosedError):
            self._portal.run(self._inner.cancel())

    def __iter__(self) -> Iterator[Delivery]:
        return iter(self.receive, None)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.cancel()


class Worker(Facade[Any]):
    """A running worker; see `Consumer.work`."""

    _inner: AsyncWorker

    def stop(self, grace: Duration | None = None) -> None:
        """Begin a graceful shutdown; `wait` returns when it is complete.

        Running handlers get `grace` seconds, by default the worker's. Then `Delivery.cancelled` is
        set, and each message is requeued once its handler has returned. A later call with `grace`
        can shorten this period, but not extend it.

        This method does not block, so a handler or a signal handler may call it.
        """
        self._portal.post(self._inner.stop, None if grace is None else to_seconds("grace", grace))

    def wait(self) -> None:
        """Wait until the worker has stopped. Raise any error that ended its subscription."""
        if self._portal.inherited:
            raise inherited_error()
        with suppress(ClosedError):
            self._portal.run(self._inner.wait())
        if self._inner._error:
            raise self._inner._error._copy()

    def _on_failure(self, callback: Callable[[], None]) -> None:
        if self._portal.inherited or self._inner._error:
            callback()
        else:
            self._portal.post(self._inner._on_failure, callback)


class Consumer:
    """Receives messages."""

    def __init__(self, backends: Backends[_Backend]) -> None:
        self._backends = backends
        self._workers: list[Worker] = []
        self._thread_pools: list[HandlerThreads] = []
        """A pool ends with its last worker, but a handler that closes the client can outlast it."""
        # The exit would otherwise end the daemon threads in the middle of their handlers.
        atexit.register(self._stop_workers)

    @property
    def _portal(self) -> Portal:
        return self._backends.current().portal

    @property
    def _inner(self) -> AsyncConsumer:
        return self._backends.current().client.consumer

    def subscribe(
        self, queue: str, *, prefetch: int = 100, throttles: Sequence[Throttle] = ()
    ) -> Subscription:
        """Subscribe to a queue, with at most `prefetch` unsettled deliveries.

        A lease runs while its delivery waits in the buffer, so slow consumers need a small
        `prefetch`, or `work`.
        """
        opening = self._inner.subscribe(queue, prefetch=prefetch, throttles=throttles)
        return Subscription(self._portal, self._portal.run(opening))

    def work(
        self,
        queue: str,
        handler: Callable[[Delivery], object],
        *,
        concurrency: int = 1,
        throttles: Sequence[Throttle] = (),
        grace: Duration = 30,
        timeout: Duration | None = None,
        renew_interval: Duration = 5,
        _planner: Planner | None = None,
        _observer: Observer | None = None,
    ) -> Worker:
        """Start a worker that runs `handler` on up to `concurrency` threads at a time.

        The worker behaves as that of `AsyncConsumer.work`, but cancels a handler by setting
        `Delivery.cancelled`. Python cannot interrupt a thread, so a handler that ignores this
        event keeps its thread, and delays a shutdown.

        The worker waits for a returned future. A returned coroutine or generator is a failure.
        """
        require_count("concurrency", concurrency)
        check_handler(handler)
        if any(map(inspect.iscoroutinefunction, (handler, type(handler).__call__))):
            raise InvalidArgumentError("the handler is a coroutine function; use AsyncClient")
        portal, consumer = self._portal, self._inner
        wrap = functools.partial(Delivery, portal)

        async def start() -> Worker:
            threads = self._threads(portal)
            threads.add_worker()
            try:
                runner = ThreadRunner(handler, concurrency, threads, wrap)
                context = consumer._job_context(runner, timeout, renew_interval, _observer)
                inner = await consumer._work(
                    queue, context, concurrency, throttles, grace, _planner
                )
            except BaseException:
                threads.remove_worker()
                raise
            inner._task.add_done_callback(lambda _: threads.remove_worker())
            self._workers.append(worker := Worker(portal, inner))
            return worker

        return portal.run(start())

    def _threads(self, portal: Portal) -> HandlerThreads:
        pools = self._thread_pools
        if not pools or pools[-1].is_stopped or pools[-1].portal is not portal:
            pools.append(HandlerThreads(portal))
        return pools[-1]

    def _on_closing(self) -> None:
        for threads in self._thread_pools:
            threads.release_current_call()

    def _stop_workers(self) -> None:
        for worker in self._workers:
            worker.stop()
        for threads in self._thread_pools:
            threads.join()


class Admin:
    """Manages queues, runtime configuration, API keys and the cluster."""

    def __init__(self, backends: Backends[_Backend]) -> None:
        self._backends = backends

    @property
    def _portal(self) -> Portal:
        return self._backends.current().portal

    @property
    def _inner(self) -> AsyncAdmin:
        return self._backends.current().client.admin

    create_queue = blocking(AsyncAdmin.create_queue)
    update_queue = blocking(AsyncAdmin.update_queue)
    delete_queue = blocking(AsyncAdmin.delete_queue)
    list_queues = blocking(AsyncAdmin.list_queues)
    queue_stats = blocking(AsyncAdmin.queue_stats)
    redrive = blocking(AsyncAdmin.redrive)
    set_config = blocking(AsyncAdmin.set_config)
    get_config = blocking(AsyncAdmin.get_config)
    list_config = blocking(AsyncAdmin.list_config)
    create_api_key = blocking(AsyncAdmin.create_api_key)
    revoke_api_key = blocking(AsyncAdmin.revoke_api_key)
    list_api_keys = blocking(AsyncAdmin.list_api_keys)
    set_acl = blocking(AsyncAdmin.set_acl)
    get_acl = blocking(AsyncAdmin.get_acl)
    throttle_stats = blocking(AsyncAdmin.throttle_stats)
    throttle_bucket = blocking(AsyncAdmin.throttle_bucket)
    routes = blocking(AsyncAdmin.routes)
    cluster_status = blocking(AsyncAdmin.cluster_status)
    drain_node = blocking(AsyncAdmin.drain_node)
    move_queue_leader = blocking(AsyncAdmin.move_queue_leader)
    set_rebalancing = blocking(AsyncAdmin.set_rebalancing)
