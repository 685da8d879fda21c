"""The `jobs.*` commands for the reports of tracked jobs."""

from dataclasses import asdict
from typing import Any

from tanda.jobs import Report

from . import typed_job
from .context import Context, emit
from .jobs_client import Client


async def handle_of(
    context: Context, jobs: Client, name: str, idempotency_key: str, tenant: str = ""
) -> object:
    return {"handle": jobs.definitions[name].handle_of(idempotency_key, tenant)}


async def inspect(context: Context, jobs: Client, handle: str) -> object:
    return _to_suite(await context.call(jobs.jobs.inspect, handle))


async def watch(context: Context, jobs: Client, handle: str, watch: str) -> None:
    async for report in context.iterate(jobs.jobs.watch(handle)):
        emit({"event": "report", "watch": watch, "report": _to_suite(report)})


async def result(
    context: Context, jobs: Client, handle: str, timeout_ms: int, name: str | None = None
) -> object:
    definition = name and jobs.definitions[name]
    try:
        value = await context.call(jobs.jobs.result, handle, definition, timeout=timeout_ms / 1000)
    except TimeoutError:
        return {"timed_out": True}
    return {"result": typed_job.to_suite(**vars(value)) if name and jobs.is_typed(name) else value}


async def wait(context: Context, jobs: Client, handle: str, timeout_ms: int) -> object:
    try:
        return {"state": await context.call(jobs.jobs.wait, handle, timeout_ms / 1000)}
    except TimeoutError:
        return {"timed_out": True}


async def status(context: Context, jobs: Client, handle: str) -> object:
    return {"state": await context.call(jobs.jobs.status, handle)}


async def cancel(context: Context, jobs: Client, handle: str, **flags: bool) -> object:
    return {"cancelled": await context.call(jobs.jobs.cancel, handle, **flags)}


async def progress(context: Context, run: int, value: dict[str, Any]) -> None:
    context.jobs[run].job.progress(**value)


async def part_results(context: Context, run: int, name: str) -> object:
    running = context.jobs[run]
    results = running.job.batch.results(running.client.definitions[name])
    return {"results": [it async for it in context.iterate(results)]}


def _to_suite(report: Report) -> object:
    return asdict(report) | {"id": report.id and str(report.id)}
