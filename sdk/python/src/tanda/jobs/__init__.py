"""Named, typed jobs over the Fila and management clients.

    jobs = tanda.Jobs()

    @jobs.define("resize", queue="media", attempts=5)
    def resize(job: tanda.Job, asset: str, width: int) -> None:
        print(asset, width)

    resize.options(tenant="acme").send(asset="a1", width=200)
    jobs.run(concurrency=8)

`tanda.jobs.testing` has a fake for tests, and `tanda.jobs.tracing` a middleware for OpenTelemetry.
"""

from ._asyncio import AsyncDefinition, AsyncJobs
from ._blocking import Definition, Jobs
from ._control import JobState, StoredJob
from ._job import AsyncJob, FinishedBatch, Job
from ._limits import Rate
from ._many import SendManyError
from ._middleware import Middleware, Send
from ._named_batch import AsyncNamedBatch, NamedBatch
from ._registry import Sent
from ._schedules import Cron, Every, ScheduleEntry
from ._spec import DefineOptions, SendOptions
from ._worker import AsyncWorker, Worker, WorkerOptions

__all__ = [
    "AsyncDefinition",
    "AsyncJob",
    "AsyncJobs",
    "AsyncNamedBatch",
    "AsyncWorker",
    "Cron",
    "DefineOptions",
    "Definition",
    "Every",
    "FinishedBatch",
    "Job",
    "JobState",
    "Jobs",
    "Middleware",
    "NamedBatch",
    "Rate",
    "ScheduleEntry",
    "Send",
    "SendManyError",
    "SendOptions",
    "Sent",
    "StoredJob",
    "Worker",
    "WorkerOptions",
]
