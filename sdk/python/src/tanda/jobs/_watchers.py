"""Gives each process of a `Jobs`, and each event loop of an `AsyncJobs`, its stream of reports."""

import asyncio
import os
import threading
from collections.abc import Callable
from functools import partial

from ..management import Management
lazy from .._portal import Portal
lazy from ..management import AsyncManagement
lazy from ..management._threads import RequestThreads
lazy from ._report import Report
lazy from ._watch import Watch
lazy from ._watch_session import WatchDialer
lazy from ._watch_stream import WatchStream


class Watcher:
    """It has its own thread, because a client that only watches needs no Fila connection."""

    def __init__(
        self,
        management: Management,
        read: Callable[[str], Report],
        dialer: Callable[[], WatchDialer],
    ) -> None:
        self._patience = management._http.patience
        self._read_report = read
        self._dialer = dialer
        # A child neither uses nor frees its parent's entries: a lock may be held at the fork.
        self._streams: dict[int, tuple[Portal, WatchStream]] = {}
        self._locks: dict[int, threading.RLock] = {}

    def subscribe(self, watch: Watch) -> Callable[[], None]:
        portal, stream = self._streams.get(os.getpid()) or self._open()
        portal.call(partial(stream.add, watch))
        return partial(portal.post, stream.remove, watch)

    def close(self) -> None:
        if opened := self._streams.pop(os.getpid(), None):
            portal, stream = opened
            portal.close(stream.close())

    def _open(self) -> tuple[Portal, WatchStream]:
        with self._locks.setdefault(pid := os.getpid(), threading.RLock()):
            if (opened := self._streams.get(pid)) is None:
                run, read = RequestThreads(self._patience).run, self._read_report
                stream = WatchStream(self._dialer(), lambda handle: run(partial(read, handle)))
                opened = self._streams[pid] = Portal(stream.crash), stream
            return opened


class AsyncWatcher:
    def __init__(
        self,
        management: AsyncManagement,
        read: Callable[[str], Report],
        dialer: Callable[[], WatchDialer],
    ) -> None:
        self._management = management
        self._read_report = read
        self._dialer = dialer
        self._streams: dict[asyncio.AbstractEventLoop, WatchStream] = {}

    def subscribe(self, watch: Watch) -> Callable[[], None]:
        if (stream := self._streams.get(loop := asyncio.get_running_loop())) is None:
            for ended in [it for it in list(self._streams) if it.is_closed()]:
                self._streams.pop(ended, None)
            stream = self._streams[loop] = WatchStream(self._dialer(), self._read)
        stream.add(watch)
        return partial(stream.remove, watch)

    async def close(self) -> None:
        if stream := self._streams.pop(asyncio.get_running_loop(), None):
            await stream.close()

    async def _read(self, handle: str) -> Report:
        return await self._management._run(self._read_report, handle)
