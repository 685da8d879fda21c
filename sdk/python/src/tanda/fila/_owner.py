"""The identity of a subscription across its reconnects, for the capability `TANDA_RESUME`."""

import os
import struct
from collections.abc import Callable
from typing import NamedTuple

from . import _wire as wire
from ._lease import LeaseTable

NAME = struct.Struct(">8sIII")
"""A delivery's worker, epoch, attempt and number of redrives."""

_MAX_EPOCH = 2**32 - 1
_MAX_LISTED = 65536
_HEAD = struct.Struct(">8sI")


class OwnerId(NamedTuple):
    worker: bytes
    epoch: int


class Owner:
    """The broker requeues each lease of an owner's earlier epochs that a `Consume` omits."""

    def __init__(self, table: LeaseTable, former: OwnerId | None = None) -> None:
        self._table = table
        self._worker, self._epoch = former or (_new_worker(), 0)
        self.on_consume: Callable[[OwnerId], None] | None = None

    def name(self, attempt: int, redrives: int) -> bytes:
        """Return the name of a delivery that has arrived on the latest `Consume`."""
        return NAME.pack(self._worker, self._epoch, attempt, redrives)

    def next_epoch(self) -> None:
        if self._epoch == _MAX_EPOCH:
            self._replace()
        else:
            self._epoch += 1

    def encode(self, room_bytes: int) -> bytes:
        """Return the end of a `Consume`, which lists the deliveries that the client has."""
        worker = self._worker
        entries = [
            message[-16:] + lease.name.removeprefix(worker)
            for message, lease in self._table.unanswered()
            if lease.name.startswith(worker)
        ]
        listed = wire.array(wire.u32, bytes, entries)
        if len(entries) > _MAX_LISTED or _HEAD.size + len(listed) > room_bytes:
            self._replace()
            listed = wire.u32(0)
        if self.on_consume:
            self.on_consume(OwnerId(self._worker, self._epoch))
        return _HEAD.pack(self._worker, self._epoch) + listed

    def _replace(self) -> None:
        """The leases of the former worker remain until they are settled or expire."""
        self._worker, self._epoch = _new_worker(), 1


def _new_worker() -> bytes:
    """A generator in the process could repeat its numbers in a forked child."""
    while not any(worker := os.urandom(8)):
        pass
    return worker
