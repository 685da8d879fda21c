"""Queue creation, job controls, job batches and schedules, over the broker's HTTP API."""

from ._asyncio import AsyncManagement
from ._client import Management
from ._controls import Controls, Cooldown, KeyControls, Pause
from ._job_batches import FinalJob, FinalJobStatus, JobBatch
from ._records import (
    Event,
    Filter,
    History,
    MessageInfo,
    Outcome,
    Removal,
    RemovalList,
    RemovalStatus,
)
from ._schedules import MissedOccurrence, Schedule, ScheduledMessage

__all__ = [
    "AsyncManagement",
    "Controls",
    "Cooldown",
    "Event",
    "Filter",
    "FinalJob",
    "FinalJobStatus",
    "History",
    "JobBatch",
    "KeyControls",
    "Management",
    "MessageInfo",
    "MissedOccurrence",
    "Outcome",
    "Pause",
    "Removal",
    "RemovalList",
    "RemovalStatus",
    "Schedule",
    "ScheduledMessage",
]
