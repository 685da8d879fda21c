"""Frees the local variables that an error's traceback holds.

An error is usually part of a reference cycle, and the cycle collector does not count bytes.
"""

import traceback
from contextlib import suppress
from types import FrameType


def clear_frames(error: BaseException) -> None:
    """Empty the finished frames of an error, and those of its causes, contexts and members."""
    pending: list[BaseException | None] = [error]
    seen: set[int] = set()
    frames: set[FrameType] = set()
    while pending:
        if (it := pending.pop()) is None or id(it) in seen:
            continue
        seen.add(id(it))
        pending += it.__cause__, it.__context__
        if isinstance(it, BaseExceptionGroup):
            pending += it.exceptions
        frames.update(frame for frame, _ in traceback.walk_tb(it.__traceback__))
    for frame in frames:
        with suppress(RuntimeError):  # The frame is running or suspended.
            frame.clear()
