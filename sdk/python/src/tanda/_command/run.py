"""Runs the jobs in this process, or under a supervisor."""

import asyncio

from .._errors import InvalidArgumentError
from ..jobs import AsyncJobs
from .application import AnyJobs, Load, UsageError
from .log import configure_log, logger
from .options import Options
from .supervisor import Supervisor


def run(jobs: AnyJobs, load: Load, options: Options) -> None:
    """Return after SIGTERM or SIGINT. `load` gives a worker process its own `jobs`."""
    configure_log()
    logger.info("%s", _describe(jobs, options))
    if options.processes:
        asyncio.run(Supervisor(load, options, jobs._sender._arguments).run())
    elif isinstance(jobs, AsyncJobs):
        asyncio.run(_run_async(jobs, options))
    else:
        with jobs:
            jobs.run(**options.for_worker())


async def _run_async(jobs: AsyncJobs, options: Options) -> None:
    async with jobs:
        await jobs.run(**options.for_worker())


def _describe(jobs: AnyJobs, options: Options) -> str:
    """It also refuses the options that each worker process would refuse."""
    try:
        dispatchers, *_ = jobs._worker_arguments(options.for_worker())
    except InvalidArgumentError as error:
        raise UsageError(str(error)) from None
    addresses = jobs._sender._arguments["addresses"]  # Unlike the URL, they have no login.
    parts = {
        "broker": [addresses] if isinstance(addresses, str) else addresses,
        "queues": [it.queue for it in dispatchers],
        "jobs": sorted({str(plan.name) for it in dispatchers for plan in it.plans.values()}),
    }
    return "starting; " + "; ".join(f"{name}: {', '.join(it)}" for name, it in parts.items())
