"""The exception tree."""

from collections.abc import Mapping
from typing import Self


class TandaError(Exception):
    """The base of all errors of this package."""

    retryable: bool = False
    """Whether the same request may succeed later."""

    outcome_unknown: bool = False
    """Whether the request may have taken effect, so that a retry may repeat it."""

    _is_from_peer: bool = False
    """Whether a broker or a proxy has caused the error, which shows that the address exists."""

    def _copy(self, *, outcome_unknown: bool = False) -> Self:
        # Each caller gets its own instance, because raising an exception extends its traceback.
        error = type(self)(*self.args)
        vars(error).update(vars(self), outcome_unknown=outcome_unknown or self.outcome_unknown)
        error.__cause__ = self.__cause__
        return error


class InvalidArgumentError(TandaError, ValueError):
    """The protocol cannot carry an argument, such as an oversized message. Nothing was sent."""


class ClosedError(TandaError):
    """The client is closed."""


def crash_error(cause: BaseException) -> ClosedError:
    error = ClosedError(
        f"the client has stopped after an internal {type(cause).__name__}; create another client, "
        "and report the traceback in the log as a bug"
    )
    error.__cause__ = cause
    return error


class ConnectionLostError(TandaError, ConnectionError):
    """A connection failed, was lost, or gave no reply in time."""

    retryable = True


def connection_closed(message: str) -> ConnectionLostError:
    """Return the error of a connection that the peer has ended, as it does during a restart."""
    error = ConnectionLostError(message)
    error._is_from_peer = True
    return error


class ProtocolError(TandaError):
    """The peer sent data that is malformed or exceeds a limit."""


class StaleDeliveryError(TandaError):
    """The connection of a FireMQ delivery is gone. The broker delivers the message again."""


class ServerError(TandaError):
    """The broker refused a handshake, a request or a message, or ended a subscription."""

    _is_from_peer = True

    code: int
    """A `tanda.fila.ErrorCode`, or a FireMQ reply code such as 404."""

    metadata: Mapping[str, str]
    """Fila's machine-readable details, such as `leader_addr`."""

    def __init__(
        self,
        message: str,
        code: int = 0,
        metadata: Mapping[str, str] | None = None,
        *,
        retryable: bool = False,
        outcome_unknown: bool = False,
    ) -> None:
        super().__init__(message)
        self.code = code
        self.metadata = metadata or {}
        self.retryable = retryable
        self.outcome_unknown = outcome_unknown


class LeaseLostError(ServerError):
    """A Fila message is already settled, or its lease expired and another consumer may hold it."""


class UnroutableError(ServerError):
    """No queue received a mandatory FireMQ message."""


class NackedError(ServerError):
    """The broker rejected a FireMQ message, for example because its queue is full."""


class ManagementError(TandaError):
    """The HTTP API refused a request."""

    _is_from_peer = True

    status: int
    """The HTTP status."""

    code: str
    """Such as `message_not_found`; empty if the response did not come from the API."""

    def __init__(self, message: str, status: int = 0, code: str = "") -> None:
        super().__init__(message)
        self.status = status
        self.code = code
        self.retryable = status in (429, 502, 503, 504)
        self.outcome_unknown = code == "outcome_unknown"
