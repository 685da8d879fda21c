"""Token callbacks whose results the runner sets."""

import asyncio
import time
from collections.abc import Awaitable, Callable

from .context import emit

results: dict[str, dict[str, str]] = {}


def callback(source: str, *, blocking: bool) -> Callable[[], str | Awaitable[str]]:
    def call() -> str:
        emit({"event": "token", "source": source})
        while not (result := results[source]):
            time.sleep(0.01)
        return _unwrap(result)

    async def call_async() -> str:
        emit({"event": "token", "source": source})
        return _unwrap(results[source] or await asyncio.Future[dict[str, str]]())

    return call if blocking else call_async


def _unwrap(result: dict[str, str]) -> str:
    if "error" in result:
        raise RuntimeError(result["error"])
    return result["value"]
