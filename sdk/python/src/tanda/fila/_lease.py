"""Tells the deliveries of one message apart.

A settlement names only the message, so the broker could apply a late one to a later delivery.
"""

from time import monotonic

from .._errors import ServerError
from . import _wire as wire

_MIN_SWEEP_SIZE = 1024


class Lease:
    """What the client knows about the lease of one delivery."""

    __slots__ = ("_offset", "deadline", "duration", "ended", "nacked")

    def __init__(self, leased_ms: int, expires_ms: int) -> None:
        now = monotonic()
        # The difference of two broker times does not depend on the client's clock.
        self.duration = max(expires_ms - leased_ms, 1) / 1000
        self.deadline = now + self.duration
        self.ended = False
        self.nacked = False
        """A nack may have reached the broker, so no further request may start."""
        self._offset = now - leased_ms / 1000

    @property
    def held(self) -> bool:
        return not self.ended and monotonic() < self.deadline

    @property
    def renewal_due(self) -> float:
        """Renewing after a third of the lease leaves time for a reconnect."""
        return self.deadline - self.duration * 2 / 3

    def on_extended(self, start: float, seconds: float, expires_ms: int) -> None:
        # The broker applied the extension between `start` and now, whatever its clock says.
        reported = self._offset + expires_ms / 1000
        self.deadline = min(max(reported, start + seconds), monotonic() + seconds)


class LeaseTable:
    """The latest lease of each message that a client has received."""

    def __init__(self) -> None:
        self._latest: dict[bytes, Lease] = {}
        self._sweep_size = _MIN_SWEEP_SIZE

    def add(self, message: bytes, lease: Lease) -> None:
        if previous := self._latest.get(message):
            previous.ended = True
        self._latest[message] = lease
        if len(self._latest) >= self._sweep_size:
            for it in self._latest.values():
                it.ended = not it.held
            self._latest = {key: it for key, it in self._latest.items() if not it.ended}
            self._sweep_size = max(2 * len(self._latest), _MIN_SWEEP_SIZE)


def lease_lost() -> ServerError:
    return wire.server_error(
        wire.ErrorCode.MESSAGE_NOT_FOUND,
        "the lease of this delivery has ended; settle it once, and extend it before it expires",
    )
