"""The event loop of a blocking client."""

import asyncio
import selectors

_SKIPS_MAX = 16


def new_loop() -> asyncio.AbstractEventLoop:
    """Return a loop that runs a short chain of callbacks without polling its sockets in between.

    asyncio polls before each callback of a chain. Each poll is a system call, and passes the GIL to
    another thread.
    """
    selector = selectors.DefaultSelector()  # gevent may replace this class after the import.
    poll = selector.select
    skips = 0

    def select(timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        nonlocal skips
        if timeout == 0 and skips < _SKIPS_MAX:
            skips += 1
            return []
        skips = 0
        return poll(timeout)

    selector.select = select  # type: ignore[method-assign]
    return asyncio.SelectorEventLoop(selector)
