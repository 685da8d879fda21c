"""Named, typed jobs over the Fila and management clients.

    jobs = tanda.Jobs()

    @jobs.define("resize", queue="media", attempts=5)
    def resize(job: tanda.Job, asset: str, width: int) -> None:
        print(asset, width)

    resize.options(tenant="acme").send(asset="a1", width=200)
    jobs.run(concurrency=8)

`tanda.jobs.testing` has a fake for tests, and `tanda.jobs.tracing` a middleware for OpenTelemetry.
"""

lazy from ._asyncio import AsyncDefinition, AsyncJobs
lazy from ._blocking import Definition, Jobs
lazy from ._control import StoredJob
lazy from ._errors import BatchCancelledError, JobCancelledError, JobFailedError, NoResultError
lazy from ._job import AsyncJob, Continuation, FinishedBatch, Job
lazy from ._limits import Rate
lazy from ._many import SendManyError
lazy from ._middleware import Middleware, Send
lazy from ._named_batch import AsyncNamedBatch, NamedBatch
lazy from ._report import JobState, PartCounts, Report
lazy from ._schedules import Cron, Every, ScheduleEntry
lazy from ._sent import Sent
lazy from ._spec import DefineOptions, SendOptions
lazy from ._worker import AsyncWorker, Worker, WorkerOptions

__all__ = [
    "AsyncDefinition",
    "AsyncJob",
    "AsyncJobs",
    "AsyncNamedBatch",
    "AsyncWorker",
    "BatchCancelledError",
    "Continuation",
    "Cron",
    "DefineOptions",
    "Definition",
    "Every",
    "FinishedBatch",
    "Job",
    "JobCancelledError",
    "JobFailedError",
    "JobState",
    "Jobs",
    "Middleware",
    "NamedBatch",
    "NoResultError",
    "PartCounts",
    "Rate",
    "Report",
    "ScheduleEntry",
    "Send",
    "SendManyError",
    "SendOptions",
    "Sent",
    "StoredJob",
    "Worker",
    "WorkerOptions",
]
