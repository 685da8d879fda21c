"""Passes the reports of one job to a thread or a task. It keeps only the latest."""

import asyncio
import itertools
import os
import threading
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable, Generator
from contextlib import suppress
from time import monotonic
from typing import Protocol

from .._arguments import Duration, to_timeout
from .._errors import TandaError
from .._fork import inherited_error
from ..management._client import poll_delays
from ._format import Handle
from ._report import Report

_numbers = itertools.count(1)


class Source(Protocol):
    def subscribe(self, watch: Watch) -> Callable[[], None]:
        """Start to feed the watch, and return a function that stops that."""


class Watch(ABC):
    """Any thread may feed it. Without `follows_changes`, only a final report wakes its reader."""

    def __init__(self, handle: str, timeout: Duration, *, follows_changes: bool) -> None:
        Handle.parse(handle)
        self.handle = handle
        self.number = next(_numbers)
        self.delays = poll_delays()
        """The pauses before the watch is repeated."""
        self.is_ended = False
        self.last_failure: TandaError | None = None
        """A retryable error since the latest report."""
        self._timeout = to_timeout("timeout", timeout)
        self._deadline = monotonic() + self._timeout
        self._follows_changes = follows_changes
        self._latest: Report | None = None
        self._taken: Report | None = None
        self._error: Exception | None = None

    def put(self, report: Report) -> None:
        if not self.is_ended:
            self._latest, self.last_failure, self.is_ended = report, None, report.is_final
            if self._follows_changes or self.is_ended:
                self._wake()

    def fail(self, error: Exception) -> None:
        if not self.is_ended:
            self._error, self.is_ended = error, True
            self._wake()

    @abstractmethod
    def _wake(self) -> None: ...

    def _take(self) -> Report | None:
        """A reconnect or a poll repeats a report, which the reader gets only once."""
        if (report := self._latest) != self._taken:
            self._taken = report
            return report
        if self._error:
            raise self._error
        return None

    def _remaining(self) -> float:
        if (remaining := self._deadline - monotonic()) > 0:
            return min(remaining, threading.TIMEOUT_MAX)
        if self.last_failure:
            reason = f"the last request failed: {self.last_failure}"
        elif self._latest:
            reason = f"it is still {self._latest.state}"
        else:
            reason = "the broker has not answered"
        raise TimeoutError(f"the job has not ended within {self._timeout} s; {reason}")


class BlockingWatch(Watch):
    def reports(self, source: Source) -> Generator[Report]:
        # Unlike an `Event`, this leaves nothing locked for the feeder after an interrupt.
        self._changed, pid = threading.Lock(), os.getpid()
        self._changed.acquire()
        unsubscribe = source.subscribe(self)
        try:
            while os.getpid() == pid:
                if (report := self._take()) is None:
                    self._changed.acquire(timeout=self._remaining())
                    continue
                yield report
                if report.is_final:
                    return
            raise inherited_error()
        finally:
            if not self.is_ended:
                unsubscribe()

    def final_report(self, source: Source) -> Report:
        return [*self.reports(source)][-1]

    def _wake(self) -> None:
        with suppress(RuntimeError):  # The reader has not yet noticed an earlier change.
            self._changed.release()


class AsyncWatch(Watch):
    async def reports(self, source: Source) -> AsyncGenerator[Report]:
        self._changed, self._loop = asyncio.Event(), asyncio.get_running_loop()
        unsubscribe = source.subscribe(self)
        try:
            while True:
                self._changed.clear()
                if (report := self._take()) is None:
                    timer = self._loop.call_later(self._remaining(), self._changed.set)
                    try:
                        await self._changed.wait()
                    finally:
                        timer.cancel()
                    continue
                yield report
                if report.is_final:
                    return
        finally:
            if not self.is_ended:
                unsubscribe()

    async def final_report(self, source: Source) -> Report:
        return [it async for it in self.reports(source)][-1]

    def _wake(self) -> None:
        if asyncio._get_running_loop() is self._loop:
            self._changed.set()
        else:
            with suppress(RuntimeError):  # The loop is closed.
                self._loop.call_soon_threadsafe(self._changed.set)
