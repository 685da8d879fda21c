"""Ends asyncio tasks."""

import asyncio
from collections.abc import Iterable
from typing import Any


async def cancel_all(tasks: Iterable[asyncio.Future[Any] | None]) -> None:
    """Cancel the tasks, and wait until they have ended."""
    if running := [task for task in tasks if task and task.cancel()]:
        await asyncio.wait(running)
