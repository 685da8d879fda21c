"""Queue creation, job controls, job batches and schedules, over the broker's HTTP API."""

lazy from ._asyncio import AsyncManagement
lazy from ._client import Management
lazy from ._controls import Controls, Cooldown, KeyControls, Pause
lazy from ._job_batches import FinalJob, FinalJobStatus, JobBatch
lazy from ._records import (
    Event,
    Filter,
    History,
    MessageInfo,
    Outcome,
    Removal,
    RemovalList,
    RemovalStatus,
)
lazy from ._schedules import MissedOccurrence, Schedule, ScheduledMessage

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
