"""Clients for the Tanda message broker.

`Jobs` and `AsyncJobs` define, send and run named jobs; `tanda.jobs` has their other types.

At the lower level, `tanda.fila` has work queues with leases, fairness and throttles.
`tanda.firemq` has exchanges and bindings. Each offers a blocking `Client` and an `AsyncClient`.
`tanda.management` creates queues and controls jobs.

A duration is a number of seconds or a `timedelta`.
"""

from ._arguments import Duration
from ._errors import (
    ClosedError,
    ConnectionLostError,
    InvalidArgumentError,
    LeaseLostError,
    ManagementError,
    NackedError,
    ProtocolError,
    ServerError,
    StaleDeliveryError,
    TandaError,
    UnroutableError,
)
from ._future import Future
from ._options import Options, State
lazy from . import management as management
lazy from .fila import PermanentError
lazy from .jobs import (
    AsyncJob,
    AsyncJobs,
    BatchCancelledError,
    Continuation,
    Job,
    JobCancelledError,
    JobFailedError,
    Jobs,
    NoResultError,
    Rate,
)

__version__ = "0.2.0"

__all__ = [
    "AsyncJob",
    "AsyncJobs",
    "BatchCancelledError",
    "ClosedError",
    "ConnectionLostError",
    "Continuation",
    "Duration",
    "Future",
    "InvalidArgumentError",
    "Job",
    "JobCancelledError",
    "JobFailedError",
    "Jobs",
    "LeaseLostError",
    "ManagementError",
    "NackedError",
    "NoResultError",
    "Options",
    "PermanentError",
    "ProtocolError",
    "Rate",
    "ServerError",
    "StaleDeliveryError",
    "State",
    "TandaError",
    "UnroutableError",
]
