"""Reports the failures that no call can raise."""

import asyncio
import atexit
import logging
import os
import sys
import time
import traceback
from dataclasses import dataclass
from functools import cache, partial
from time import monotonic

from ._frames import clear_frames
from ._serial import SerialThread

_BURST = 10
_WINDOW = 60
_MAX_LENGTH = 4096
_BACKLOG_MAX = 1000
_FLUSH_TIMEOUT = 5

logger = logging.getLogger("tanda")


@dataclass
class _Window:
    ends_at: float = 0
    count: int = 0


class Log:
    """Logs each message at most `_BURST` times in `_WINDOW`, and the excess at the debug level.

    The application's handlers never run on an event loop, and their errors reach no caller.
    """

    def __init__(self, *, is_limited: bool = True) -> None:
        self._is_limited = is_limited
        self._windows: dict[str, _Window] = {}

    def info(self, message: str, *args: object) -> None:
        self._write(logging.INFO, message, args, None)

    def warning(self, message: str, *args: object) -> None:
        self._write(logging.WARNING, message, args, None)

    def error(self, message: str, *args: object, cause: BaseException | None = None) -> None:
        """The log clears the local variables of `cause` once the handlers have seen them."""
        self._write(logging.ERROR, message, args, cause)

    def _write(
        self, level: int, message: str, args: tuple[object, ...], cause: BaseException | None
    ) -> None:
        if self._is_limited:
            level, message = self._limit(level, message)
        if logger.isEnabledFor(level):
            texts = tuple(it if isinstance(it, Lines) else _printable(str(it)) for it in args)
            frame = sys._getframe(2)
            place = frame.f_code.co_filename, frame.f_lineno, frame.f_code.co_name
            line = _Line(level, message, texts, cause, place, time.time())
            if not asyncio._get_running_loop():
                line.emit(Exception)
            elif _writer(os.getpid()).submit(line):
                return
        if cause is not None:
            clear_frames(cause)

    def _limit(self, level: int, message: str) -> tuple[int, str]:
        window = self._windows.setdefault(message, _Window())
        if (now := monotonic()) >= window.ends_at:
            if window.count > _BURST:
                message += f" ({window.count - _BURST} similar lines were omitted)"
            window.ends_at, window.count = now + _WINDOW, 0
        window.count += 1
        if window.count == _BURST:
            message += " (similar lines are omitted for up to a minute)"
        return logging.DEBUG if window.count > _BURST else level, message


class Lines:
    """A text whose line breaks stay. Its indentation keeps it from forging a record."""

    def __init__(self, text: str) -> None:
        self._text = text

    def __str__(self) -> str:
        return "\n".join("  " + _printable(it) for it in self._text.rstrip("\n").split("\n"))


@atexit.register
def flush_log() -> None:
    """Wait some time for the lines that event loops have logged."""
    _writer(os.getpid()).thread.wait(_FLUSH_TIMEOUT)


@dataclass
class _Line:
    level: int
    message: str
    args: tuple[object, ...]
    cause: BaseException | None
    place: tuple[str, int, str]
    time: float

    def emit(self, reported: type[BaseException]) -> None:
        path, number, function = self.place
        info = None if (it := self.cause) is None else (type(it), it, it.__traceback__)
        fields = logger.name, self.level, path, number, self.message, self.args, info, function
        try:
            record = logger.makeRecord(*fields)
            record.created, record.msecs = self.time, self.time % 1 * 1000 // 1
            logger.handle(record)
        except reported:
            logging.NullHandler().handleError(logging.LogRecord(*fields))
        if self.cause is not None:
            clear_frames(self.cause)


class _Writer:
    """Holds the lines of one process while a handler is slow."""

    def __init__(self) -> None:
        self.thread = SerialThread("tanda-log")
        self._dropped = 0

    def submit(self, line: _Line) -> bool:
        if self.thread.backlog >= _BACKLOG_MAX:
            self._dropped += 1
            return False
        if self._dropped:
            line.message += f" ({self._dropped} earlier lines were lost, because the log is slow)"
            self._dropped = 0
        self.thread.submit(partial(line.emit, BaseException))
        return True


@cache
def _writer(pid: int) -> _Writer:
    """A thread does not survive a fork."""
    return _Writer()


def _printable(text: str) -> str:
    return "".join(it if it.isprintable() else repr(it)[1:-1] for it in text[:_MAX_LENGTH])


def _escape_traceback(record: logging.LogRecord) -> bool:
    """An exception may quote a payload, which must not control a terminal or forge a record."""
    if record.exc_info and (error := record.exc_info[1]) is not None:
        chunks = [it[:_MAX_LENGTH].rstrip("\n") for it in traceback.format_exception(error)]
        record.exc_text = str(Lines("\n".join(chunks)))
    return True


def _keep_enabled() -> None:
    """By default, `dictConfig` and `fileConfig` disable every logger that they do not name."""

    def assign(self: logging.Logger, name: str, value: object) -> None:
        is_disabling = name == "disabled" and value
        if not (is_disabling and sys._getframe(1).f_globals.get("__name__") == "logging.config"):
            object.__setattr__(self, name, value)

    logger.__class__ = type("Logger", (type(logger),), {"__setattr__": assign})


logger.addFilter(_escape_traceback)
_keep_enabled()
