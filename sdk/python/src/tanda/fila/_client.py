"""The asyncio client."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Self, Unpack

from .._arguments import Duration, to_seconds, to_timeout
from .._fork import keep_inherited
from .._options import PRIORITY_HEADER, TTL_HEADER, Options, Settings, State
from .._reconnector import Reconnector
from ._admin import AsyncAdmin
from ._consumer import AsyncConsumer
from ._producer import AsyncProducer
from ._router import Router
from ._session import FilaSession

if TYPE_CHECKING:
    from opentelemetry.trace import TracerProvider

DEFAULT_ADDRESS = "127.0.0.1:5555"


class AsyncClient:
    """A Fila client for asyncio. `async with` connects and closes it.

    Args:
        addresses: `HOST:PORT` of a broker, or of a cluster's nodes, as a list or comma-separated.
        api_key: The secret of an API key, if the broker requires one.
        keepalive: The seconds of silence after which the client leaves a node.
        priority_header: The header for `Message.priority`; the queue's `priority-header`.
        ttl_header: The header for `Message.ttl`; the queue's `ttl-header`.
        tracer_provider: Turns on OpenTelemetry spans for sends and handlers.
        options: See `tanda.Options`.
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
        keepalive = to_timeout("keepalive", keepalive)
        if isinstance(addresses, str):
            addresses = [address.strip() for address in addresses.split(",")]
        settings = Settings.of(options)
        tracing = None
        if tracer_provider is not None:
            from ._tracing import Tracing

            tracing = Tracing(tracer_provider)

        def create_parts() -> tuple[AsyncProducer, AsyncConsumer, AsyncAdmin]:
            self._router = router = Router(addresses, api_key, keepalive, settings)
            router.reconnector.replace = self._replace_parts
            producer = AsyncProducer(router, priority_header, ttl_header, tracing)
            return producer, AsyncConsumer(router, tracing), AsyncAdmin(router)

        self._create_parts = create_parts
        self.producer, self.consumer, self.admin = create_parts()

    @property
    def state(self) -> State:
        return self._router.reconnector.state

    async def connect(self) -> Self:
        """Connect to the first node that serves. The call fails once every address has failed."""
        try:
            await self._router.reconnector.start()
        except asyncio.CancelledError:
            await self._router.close()
            raise
        return self

    async def close(self, timeout: Duration = 10) -> None:
        """Stop the workers, wait up to `timeout` for pending sends and settlements, and close."""
        timeout = to_seconds("timeout", timeout)
        if self._router.reconnector.inherited:
            return
        leases = self.consumer._leases
        batchers = self.producer._batcher, leases.acks, leases.nacks, leases.extensions
        try:
            await self.consumer._drain()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout if self._router.reconnector.live else 0):
                    for batcher in batchers:
                        await batcher.window.drained()
        finally:
            await self.consumer._abort()
            await self._router.close()
            for batcher in batchers:
                await batcher.close()

    async def __aenter__(self) -> Self:
        return await self.connect()

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _crash(self, cause: BaseException) -> None:
        self._router.reconnector.crash(cause)

    def _replace_parts(self) -> Reconnector[FilaSession]:
        # The application may have stored a part, so each one keeps its identity.
        parts = self.producer, self.consumer, self.admin
        for part, new in zip(parts, self._create_parts(), strict=True):
            keep_inherited(part)
            vars(part).update(vars(new))
        return self._router.reconnector
