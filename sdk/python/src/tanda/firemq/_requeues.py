"""Delays the requeue of a failed message, so that it does not fail in a busy loop."""

import asyncio
from collections.abc import Callable

_FIRST_DELAY, _LONGEST_DELAY = 0.1, 10
_MESSAGES_MAX = 4096


class DelayedRequeues:
    """FireMQ's nack has no delay, so the message stays unsettled meanwhile."""

    def __init__(self, requeue: Callable[[int], None]) -> None:
        self._requeue = requeue
        self._timers: dict[int, asyncio.TimerHandle] = {}
        self._delays: dict[int, float] = {}
        """The last delay of each message that has failed, by a hash, because a tag changes."""

    def __contains__(self, tag: int) -> bool:
        return tag in self._timers

    def add(self, tag: int, message_hash: int) -> None:
        delay = min(2 * self._delays.pop(message_hash, _FIRST_DELAY / 2), _LONGEST_DELAY)
        self._delays[message_hash] = delay
        if len(self._delays) > _MESSAGES_MAX:
            del self._delays[next(iter(self._delays))]
        self._timers[tag] = asyncio.get_running_loop().call_later(delay, self._end, tag)

    def forget(self, message_hash: int) -> None:
        self._delays.pop(message_hash, None)

    def flush(self, last_tag: int | None = None) -> None:
        """End the delays of the tags up to `last_tag`, by default of all."""
        for tag in [it for it in self._timers if last_tag is None or it <= last_tag]:
            self._end(tag)

    def _end(self, tag: int) -> None:
        self._timers.pop(tag).cancel()
        self._requeue(tag)
