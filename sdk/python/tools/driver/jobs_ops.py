"""The `jobs.*` commands."""

import ssl
from base64 import b64decode, b64encode
from contextlib import contextmanager
from dataclasses import asdict
from typing import Any

import tanda
from tanda.jobs import Cron, Every, Middleware, SendManyError, Sent

from . import report_ops, typed_job
from .context import Context, emit, in_seconds, results_json
from .jobs_client import Client, letters
lazy from .fila_ops import to_throttle


class _Letter(Middleware):
    def __init__(self, letter: str) -> None:
        self._letter = letter

    @contextmanager
    def send(self, send: Any) -> Any:
        send.headers["seen"] = send.headers.get("seen", "") + self._letter
        yield

    @contextmanager
    def run(self, job: Any) -> Any:
        letters.set(letters.get() + self._letter)  # Only a fresh context resets this.
        yield


class _Tenant(Middleware):
    def __init__(self, tenant: str) -> None:
        self._tenant = tenant

    @contextmanager
    def send(self, send: Any) -> Any:
        send.tenant = self._tenant
        yield


async def open(
    context: Context,
    jobs: str,
    middleware: bool = False,
    middleware_tenant: str | None = None,
    wait_ms: int | None = None,
    fake: bool = False,
    **options: Any,
) -> None:
    if tls := options.get("tls"):
        options["tls"] = ssl.create_default_context(cafile=tls["ca"])
    if wait_ms is not None:
        options["reconnect_wait"] = wait_ms / 1000
    options["middleware"] = [_Letter("a"), _Letter("b")] if middleware else []
    if middleware_tenant is not None:
        options["middleware"].append(_Tenant(middleware_tenant))
    context.handles[jobs] = handle = Client(context, jobs, options, fake)
    context.clients.append(handle)


async def define(
    context: Context,
    jobs: Client,
    name: str,
    unique: bool = False,
    on_dead_letter: str | None = None,
    **options: Any,
) -> None:
    if backoff := options.get("backoff"):
        options["backoff"] = backoff["initial_ms"] / 1000, backoff["max_ms"] / 1000
    options = in_seconds(options)
    options["on_dead_letter"] = on_dead_letter and jobs.definitions[on_dead_letter]
    jobs.declared[name] = options | {"unique": (lambda text: text) if unique else None}
    jobs.definitions[name] = jobs.define(jobs.jobs, name, jobs.name)


async def send(context: Context, jobs: Client, args: Any, **options: Any) -> object:
    args = typed_job.arguments(args) if jobs.is_typed(options["name"]) else args
    sent = await context.call(jobs.select(**options).send, **args)
    return {"id": str(sent.id), "duplicate": sent.duplicate, "handle": sent.handle}


async def message(context: Context, jobs: Client, args: Any, **options: Any) -> object:
    return _to_suite(jobs.select(**options).message(**args))


async def prepare(context: Context, jobs: Client, args: Any, **options: Any) -> object:
    return _to_suite(await context.call(jobs.select(**options).prepare, **args))


async def send_message(context: Context, jobs: Client, message: dict[str, Any]) -> object:
    fields = message | {"payload": b64decode(message["payload"])}
    return _receipt(await context.call(jobs.jobs.send_message, tanda.fila.Message(**fields)))


async def send_many(context: Context, jobs: Client, items: list[dict[str, Any]]) -> object:
    try:
        results = await context.call(jobs.jobs.send_many, (jobs.message(**it) for it in items))
    except SendManyError as error:
        results = error.results
    return results_json(results, _receipt)


async def send_copies(
    context: Context, jobs: Client, name: str, args: Any, count: int, batch: str | None = None
) -> None:
    messages = (jobs.definitions[name].message(**args) for _ in range(count))
    if batch:
        await context.call(jobs.jobs.send_batch, batch, messages)
    else:
        await context.call(jobs.jobs.send_many, messages)


def _receipt(sent: Sent) -> object:
    return {"id": str(sent.id), "duplicate": sent.duplicate}


def _to_suite(created: tanda.fila.Message) -> object:
    fields = "queue", "headers", "fairness_key", "idempotency_key"
    payload = b64encode(created.payload).decode()
    return {"payload": payload, **{it: getattr(created, it) for it in fields}}


async def send_batch(context: Context, jobs: Client, **batch: Any) -> None:
    await context.call(jobs.send_batch, **batch)


async def batch_counts(
    context: Context, jobs: Client, name: str, batch: str, tenant: str
) -> object:
    counts = await context.call(
        jobs.jobs.batch(jobs.select(name=name), batch, tenant=tenant).counts
    )
    return {"batch": counts and asdict(counts)}


async def cancel_batch(
    context: Context, jobs: Client, name: str, batch: str, tenant: str
) -> object:
    cancel = jobs.jobs.batch(jobs.select(name=name), batch, tenant=tenant).cancel
    return {"cancelled": await context.call(cancel)}


def _when(options: dict[str, Any]) -> Cron | Every:
    """Take the times out of a command's options."""
    spread = options.pop("spread_ms", 0) / 1000 or None
    if "every_ms" in options:
        return Every(options.pop("every_ms") / 1000, spread=spread)
    return Cron(options.pop("cron"), spread=spread)


async def schedule(
    context: Context, jobs: Client, schedule: str, args: Any, **options: Any
) -> None:
    when = _when(options)
    await context.call(jobs.select(**options).schedule, schedule, when, **args)


async def set_schedules(
    context: Context, jobs: Client, application: str, schedules: list[dict[str, Any]]
) -> object:
    def entry(schedule: str, args: Any, **options: Any) -> object:
        when = _when(options)
        return jobs.select(**options).schedule_entry(schedule, when, **args)

    entries = [entry(**it) for it in schedules]
    return {"deleted": await context.call(jobs.jobs.set_schedules, application, entries)}


async def queue(context: Context, jobs: Client, name: str, rate: Any = None, **limits: int) -> None:
    rate = rate and tanda.Rate(rate["limit"], per=rate["per_ms"] / 1000, each=rate["each"])
    jobs.jobs.queue(name, rate=rate, **limits)


async def apply_queues(context: Context, jobs: Client) -> None:
    await context.call(jobs.jobs.apply_queues)


async def list_jobs(context: Context, jobs: Client, name: str, state: str) -> object:
    found = await context.call(getattr(jobs.definitions[name], state))
    return {"jobs": [vars(it) | {"id": str(it.id)} for it in found]}


async def start(
    context: Context,
    jobs: Client,
    worker: str,
    names: list[str],
    concurrency: int,
    timeout_ms: int | None = None,
    throttles: Any = None,
    ignore_cancel: bool = False,
) -> None:
    async def report() -> None:
        try:
            await context.call(started.wait)
        except tanda.TandaError as error:
            emit({"event": "failed", "worker": worker, "message": str(error)})

    if ignore_cancel:
        jobs.ignoring_cancel.add(worker)
    # A handler must know its worker's name, so each worker has its own definitions.
    registry = type(jobs.jobs)()
    only = [jobs.define(registry, it, worker) for it in names]
    timeout = timeout_ms / 1000 if timeout_ms else None
    started = jobs.jobs.start(
        only=only,
        concurrency=concurrency,
        grace=0.1,
        timeout=timeout,
        throttles=[to_throttle(**it) for it in throttles or ()],
    )
    context.handles[worker] = started, context.commands.create_task(report())


async def drain(context: Context, jobs: Client) -> None:
    await context.call(jobs.fake.drain)


async def finish(context: Context, run: int, **outcome: Any) -> None:
    context.jobs[run].finish(outcome)


async def stop(context: Context, worker: str) -> None:
    started, reporting = context.handles[worker]
    started.stop()
    await reporting


async def close(context: Context, jobs: Client) -> None:
    await context.call(jobs.close)


async def run(context: Context, op: str, /, **command: Any) -> object:
    if "jobs" in command and op != "open":
        command["jobs"] = context.handles[command["jobs"]]
    functions = vars(report_ops) | globals()
    if (function := functions.get("list_jobs" if op == "list" else op)) is None:
        raise NotImplementedError(op)
    return await function(context, **command)
