"""Tells the deliveries of one message apart.

Without the capability `TANDA_RESUME`, a settlement names only the message, so the broker could
apply a late one to a later delivery.
"""

import weakref
from time import monotonic, time
from typing import Protocol

from .._errors import ServerError
from . import _wire as wire

_MIN_SWEEP_SIZE = 1024
_MAX_ABANDONED = 1024


class Holder(Protocol):
    def on_removed(self) -> None: ...
    def on_progress(self) -> None:
        """Any thread may call this."""


class Lease:
    """What the client knows about the lease of one delivery."""

    __slots__ = (
        "_expires_ms",
        "_offset",
        "deadline",
        "delivery",
        "duration",
        "ended",
        "is_answered",
        "is_of_worker",
        "is_persistent",
        "is_progress_due",
        "job",
        "nacked",
        "name",
        "progress",
        "result",
    )

    def __init__(self, delivery: object, name: bytes, leased_ms: int, expires_ms: int) -> None:
        now = monotonic()
        self.delivery = weakref.ref(delivery)
        self.name = name
        """Identifies the delivery to the broker; see `Owner.name`."""
        # The difference of two broker times does not depend on the client's clock.
        self.duration = max(expires_ms - leased_ms, 1) / 1000
        self.deadline = now + self.duration
        self.ended = False
        self.is_answered = False
        """Whether the broker has reported that the lease has ended."""
        self.is_of_worker = False
        self.job: weakref.ref[Holder] | None = None
        self.is_persistent = False
        """Whether requests are repeated for as long as the lease may be held."""
        self.nacked = False
        """A nack may have reached the broker, so no further request may start."""
        self.result: wire.Value | None = None
        """What the ack carries."""
        self.progress: bytes | None = None
        """What each extension carries."""
        self.is_progress_due = False
        self._offset = now - leased_ms / 1000
        self._expires_ms = expires_ms

    @property
    def held(self) -> bool:
        return not self.ended and monotonic() < self.deadline

    @property
    def is_held_by_both_clocks(self) -> bool:
        """Only the wall clock shows that a delivery waited in the socket of a suspended process."""
        return self.held and time() * 1000 < self._expires_ms

    @property
    def renewal_due(self) -> float:
        """Renewing after a third of the lease leaves time for a reconnect."""
        return self.deadline - self.duration * 2 / 3

    def allows_request(self, resumable: bool) -> bool:
        """A restart prolongs a lease, but only a request with a name can safely rely on that."""
        return not self.ended if resumable else self.held

    def send_progress(self) -> None:
        """Ask for an early renewal, if there is a progress to carry. Any thread may call this."""
        if self.progress and not self.is_progress_due:
            self.is_progress_due = True
            if job := self.job and self.job():
                job.on_progress()

    def on_extended(self, start: float, seconds: float, expires_ms: int) -> None:
        # The broker applied the extension between `start` and now, whatever its clock says.
        reported = self._offset + expires_ms / 1000
        self.deadline = min(max(reported, start + seconds), monotonic() + seconds)
        self._expires_ms = expires_ms


class LeaseTable:
    """The latest lease of each message that a client has received, by queue and message ID."""

    def __init__(self) -> None:
        self._latest: dict[bytes, Lease] = {}
        self._sweep_size = _MIN_SWEEP_SIZE

    def add(self, message: bytes, lease: Lease) -> None:
        if previous := self._latest.pop(message, None):
            previous.ended = True
        self._latest[message] = lease
        if len(self._latest) >= self._sweep_size:
            self._sweep()

    def cancel(self, message: bytes) -> None:
        """End the lease of a message that a cancellation has removed."""
        if lease := self._latest.get(message):
            lease.ended = lease.is_answered = True
            if job := lease.job and lease.job():
                job.on_removed()

    def unanswered(self) -> list[tuple[bytes, Lease]]:
        """Return the leases that the broker may still hold, oldest first."""
        return [it for it in self._latest.items() if not it[1].is_answered]

    def _sweep(self) -> None:
        self._latest = latest = dict(self.unanswered())
        abandoned = [key for key, it in latest.items() if not it.held and it.delivery() is None]
        for key in abandoned[:-_MAX_ABANDONED]:
            del latest[key]
        self._sweep_size = max(2 * len(latest), _MIN_SWEEP_SIZE)


def lease_lost() -> ServerError:
    return wire.server_error(
        wire.ErrorCode.MESSAGE_NOT_FOUND,
        "the lease of this delivery has ended; settle it once, and extend it before it expires",
    )
