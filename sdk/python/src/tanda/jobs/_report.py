"""What the broker knows about a tracked job."""

from dataclasses import dataclass, field
from typing import Any, Literal
from uuid import UUID

from ..management._http import decode_record
from ._errors import JobCancelledError, JobFailedError, NoResultError

JobState = Literal["waiting", "running", "completed", "failed", "cancelled", "unknown"]


@dataclass(frozen=True)
class PartCounts:
    """The parts of a continuation. `total` is the sum of the other counts."""

    total: int
    pending: int
    completed: int
    failed: int
    removed: int


@dataclass(frozen=True)
class Report:
    """The state of a tracked job. After a continuation's parts, it describes the final job."""

    state: JobState
    """`unknown` if no job has the handle, also after the queue's `result-retention`."""
    id: UUID | None = None
    progress: Any = None
    """The latest value of `Job.progress` in the running attempt, as plain JSON."""
    parts: PartCounts | None = None
    result: Any = field(default=None, repr=False)
    """The handler's return value, as plain JSON."""
    result_error: str | None = None
    """Why a completed job has no result."""
    error: str | None = None
    """Why the job has failed."""

    @property
    def is_final(self) -> bool:
        return self.state not in ("waiting", "running")


def decode_report(body: Any) -> Report:
    job, parts = body.get("id"), body.get("parts")
    return Report(
        body["state"],
        job and UUID(job),
        body.get("progress"),
        parts and decode_record(PartCounts, parts),
        body.get("result"),
        body.get("result_error"),
        body.get("error"),
    )


def plain_result(report: Report) -> Any:
    """Return the result of a final report, or raise the reason for its absence."""
    if report.state == "failed":
        failure = JobFailedError(f"the job has failed: {report.error}")
        failure.error = report.error or ""
        raise failure
    if report.state == "cancelled":
        raise JobCancelledError("the job was cancelled")
    if report.state != "completed":
        raise NoResultError(
            f"the job's state is {report.state}; check the handle, and read a result within the "
            "queue's result-retention"
        )
    if report.result_error is not None:
        raise NoResultError(f"the job has completed without a result: {report.result_error}")
    return report.result
