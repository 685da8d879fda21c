"""Runs the jobs in this process, or under a supervisor."""

from .._errors import InvalidArgumentError
from .._gevent import run_confined
from .._log import flush_log
from .._signals import ExitOnSignals
from ..jobs import AsyncJobs
from ..jobs._dispatcher import Dispatcher
from .application import AnyJobs, Load, UsageError
from .log import configure_output, log
from .options import Options
from .supervisor import Supervisor


def run(jobs: AnyJobs, load: Load, options: Options, signals: ExitOnSignals | None) -> None:
    """Return after a signal. `load` gives a worker process its own `jobs`."""
    configure_output()
    try:  # Each worker process would refuse the same options.
        dispatchers, *_ = jobs._worker_arguments(options.for_worker())
    except InvalidArgumentError as error:
        raise UsageError(str(error)) from None
    log.info("starting; %s", _describe(jobs, dispatchers))
    if not options.processes:
        jobs._prepare_process()
    if signals:
        signals.has_started = True
    try:
        if options.processes:
            supervisor = Supervisor(load, options, len(dispatchers), jobs._sender._arguments)
            run_confined(supervisor.run())
        elif isinstance(jobs, AsyncJobs):
            run_confined(_run_async(jobs, options))
        else:
            with jobs:
                jobs.run(**options.for_worker())
    finally:
        flush_log()


async def _run_async(jobs: AsyncJobs, options: Options) -> None:
    async with jobs:
        await jobs.run(**options.for_worker())


def _describe(jobs: AnyJobs, dispatchers: list[Dispatcher]) -> str:
    addresses = jobs._sender._arguments["addresses"]  # Unlike the URL, they have no login.
    parts = {
        "broker": [addresses] if isinstance(addresses, str) else addresses,
        "queues": [it.queue for it in dispatchers],
        "jobs": sorted({str(plan.name) for it in dispatchers for plan in it.plans.values()}),
    }
    return "; ".join(f"{name}: {', '.join(it)}" for name, it in parts.items())
