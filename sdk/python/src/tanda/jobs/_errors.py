"""The errors that say how a job or a batch has ended."""

from .._errors import TandaError
from ..fila import PermanentError


class JobFailedError(TandaError):
    """The job has failed for good, so it has no result."""

    error: str = ""
    """The error of its last attempt."""


class JobCancelledError(TandaError):
    """The job was cancelled, so it has no result."""


class NoResultError(TandaError):
    """The job is unknown, or it has completed and its result cannot be read."""


class BatchCancelledError(TandaError, PermanentError):
    """A cancellation has blocked the batch's name. A handler that raises this is not retried."""
