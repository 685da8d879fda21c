"""The `jobs.*` commands."""

import asyncio
import ssl
from base64 import b64decode, b64encode
from concurrent import futures
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import asdict
from typing import Any

import tanda
from tanda.jobs import Cron, Every, Middleware, SendManyError, Sent

from . import typed_job
from .context import Context, emit, in_seconds, results_json
from .fila_ops import to_throttle

_letters = ContextVar("letters", default="")


class _Letter(Middleware):
    def __init__(self, letter: str) -> None:
        self._letter = letter

    @contextmanager
    def send(self, send: Any) -> Any:
        send.headers["seen"] = send.headers.get("seen", "") + self._letter
        yield

    @contextmanager
    def run(self, job: Any) -> Any:
        _letters.set(_letters.get() + self._letter)  # Only a fresh context resets this.
        yield


class _Tenant(Middleware):
    def __init__(self, tenant: str) -> None:
        self._tenant = tenant

    @contextmanager
    def send(self, send: Any) -> Any:
        send.tenant = self._tenant
        yield


class _Handle:
    def __init__(self, context: Context, options: dict[str, Any]) -> None:
        self._context = context
        self.declared: dict[str, dict[str, Any]] = {}
        self.typed: set[str] = set()
        self.ignoring_cancel: set[str] = set()
        self.jobs: Any = (tanda.Jobs if context.blocking else tanda.AsyncJobs)(**options)
        self.definitions: dict[str, Any] = {}

    def define(self, jobs: Any, name: str, worker: str | None = None) -> Any:
        def run_blocking(job: Any, args: dict[str, Any]) -> None:
            run = _Run(self._context, worker, job, args)
            while futures.wait([run], timeout=0.01).not_done:
                if job.delivery.cancelled.is_set() and worker not in self.ignoring_cancel:
                    return
            if child := run.result().get("child"):
                self.child(**child)
            run.end()

        async def run_async(job: Any, args: dict[str, Any]) -> None:
            run = _Run(self._context, worker, job, args)
            outcome = asyncio.wrap_future(run)
            while worker in self.ignoring_cancel and not outcome.done():
                with suppress(asyncio.CancelledError):
                    await asyncio.wait([outcome])
            if child := (await outcome).get("child"):
                await self.child(**child)
            run.end()

        def handle(job: Any, text: str, count: int = 0) -> Any:
            return start_run(job, {"text": text, "count": count})

        start_run = run_blocking if self._context.blocking else run_async
        handler = typed_job.handler(start_run) if name in self.typed else handle
        return jobs.define(name, **self.declared[name])(handler)

    def child(self, name: str, args: dict[str, Any], tenant: str | None = None) -> Any:
        return self.definitions[name].options(tenant=tenant).send(**args)

    def select(self, name: str, **options: Any) -> Any:
        return self.definitions[name].options(**in_seconds(options))

    def close(self) -> Any:
        return self.jobs.close()


class _Run(futures.Future[dict[str, Any]]):
    def __init__(self, context: Context, worker: str | None, job: Any, args: object) -> None:
        super().__init__()
        self.set_running_or_notify_cancel()
        context.jobs[number := next(context.numbers)] = self
        seen = {"name": job.name, "args": args, "tenant": job.tenant, "attempt": job.attempt}
        seen |= {"is_last": job.is_last_attempt, "middleware": _letters.get()}
        seen["batch"] = job.batch and asdict(job.batch)
        emit({"event": "run", "worker": worker, "run": number, **seen})

    def finish(self, outcome: dict[str, Any] | Exception) -> None:
        if not self.done():
            self.set_result(outcome if isinstance(outcome, dict) else {"error": str(outcome)})

    def end(self) -> None:
        if error := (outcome := self.result()).get("error"):
            raise (tanda.PermanentError if outcome.get("permanent") else RuntimeError)(error)


async def open(
    context: Context,
    jobs: str,
    middleware: bool = False,
    middleware_tenant: str | None = None,
    wait_ms: int | None = None,
    **options: Any,
) -> None:
    if tls := options.get("tls"):
        options["tls"] = ssl.create_default_context(cafile=tls["ca"])
    if wait_ms is not None:
        options["reconnect_wait"] = wait_ms / 1000
    options["middleware"] = [_Letter("a"), _Letter("b")] if middleware else []
    if middleware_tenant is not None:
        options["middleware"].append(_Tenant(middleware_tenant))
    context.handles[jobs] = handle = _Handle(context, options)
    context.clients.append(handle)


async def define(
    context: Context,
    jobs: _Handle,
    name: str,
    unique: bool = False,
    typed: bool = False,
    **options: Any,
) -> None:
    if typed:
        jobs.typed.add(name)
    if backoff := options.get("backoff"):
        options["backoff"] = backoff["initial_ms"] / 1000, backoff["max_ms"] / 1000
    options = in_seconds(options)
    jobs.declared[name] = options | {"unique": (lambda text: text) if unique else None}
    jobs.definitions[name] = jobs.define(jobs.jobs, name)


async def send(context: Context, jobs: _Handle, args: Any, **options: Any) -> object:
    args = typed_job.arguments(args) if options["name"] in jobs.typed else args
    sent = await context.call(jobs.select(**options).send, **args)
    return {"id": str(sent.id), "duplicate": sent.duplicate, "handle": sent.handle}


async def message(context: Context, jobs: _Handle, args: Any, **options: Any) -> object:
    return _to_suite(jobs.select(**options).message(**args))


async def prepare(context: Context, jobs: _Handle, args: Any, **options: Any) -> object:
    return _to_suite(await context.call(jobs.select(**options).prepare, **args))


async def send_message(context: Context, jobs: _Handle, message: dict[str, Any]) -> object:
    fields = message | {"payload": b64decode(message["payload"])}
    return _receipt(await context.call(jobs.jobs.send_message, tanda.fila.Message(**fields)))


async def send_many(context: Context, jobs: _Handle, items: list[dict[str, Any]]) -> object:
    def create(args: Any, **options: Any) -> object:
        return jobs.select(**options).message(**args)

    try:
        results = await context.call(jobs.jobs.send_many, (create(**it) for it in items))
    except SendManyError as error:
        results = error.results
    return results_json(results, _receipt)


def _receipt(sent: Sent) -> object:
    return {"id": str(sent.id), "duplicate": sent.duplicate}


def _to_suite(created: tanda.fila.Message) -> object:
    fields = "queue", "headers", "fairness_key", "idempotency_key"
    payload = b64encode(created.payload).decode()
    return {"payload": payload, **{it: getattr(created, it) for it in fields}}


async def send_batch(
    context: Context, jobs: _Handle, batch: str, items: Any, final: Any = None, **options: Any
) -> None:
    keyed = options.pop("keyed", False)
    keys = [{"idempotency_key": f"k/{it}"} if keyed else {} for it in range(len(items))]
    messages = [
        jobs.select(**options | key).message(**it) for it, key in zip(items, keys, strict=True)
    ]
    then = final and jobs.select(**options | {"name": final["name"]}).message(**final["args"])
    always = bool(final and final.get("always"))
    await context.call(jobs.jobs.send_batch, batch, messages, then=then, always=always)


async def batch_counts(
    context: Context, jobs: _Handle, name: str, batch: str, tenant: str
) -> object:
    counts = await context.call(
        jobs.jobs.batch(jobs.select(name=name), batch, tenant=tenant).counts
    )
    return {"batch": counts and asdict(counts)}


async def cancel_batch(
    context: Context, jobs: _Handle, name: str, batch: str, tenant: str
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
    context: Context, jobs: _Handle, schedule: str, args: Any, **options: Any
) -> None:
    when = _when(options)
    await context.call(jobs.select(**options).schedule, schedule, when, **args)


async def set_schedules(
    context: Context, jobs: _Handle, application: str, schedules: list[dict[str, Any]]
) -> object:
    def entry(schedule: str, args: Any, **options: Any) -> object:
        when = _when(options)
        return jobs.select(**options).schedule_entry(schedule, when, **args)

    entries = [entry(**it) for it in schedules]
    return {"deleted": await context.call(jobs.jobs.set_schedules, application, entries)}


async def queue(
    context: Context, jobs: _Handle, name: str, rate: Any = None, **limits: int
) -> None:
    rate = rate and tanda.Rate(rate["limit"], per=rate["per_ms"] / 1000, each=rate["each"])
    jobs.jobs.queue(name, rate=rate, **limits)


async def apply_queues(context: Context, jobs: _Handle) -> None:
    await context.call(jobs.jobs.apply_queues)


async def wait(context: Context, jobs: _Handle, handle: str, timeout_ms: int) -> object:
    try:
        return {"state": await context.call(jobs.jobs.wait, handle, timeout_ms / 1000)}
    except TimeoutError:
        return {"timed_out": True}


async def status(context: Context, jobs: _Handle, handle: str) -> object:
    return {"state": await context.call(jobs.jobs.status, handle)}


async def cancel(context: Context, jobs: _Handle, handle: str, **flags: bool) -> object:
    return {"cancelled": await context.call(jobs.jobs.cancel, handle, **flags)}


async def list_jobs(context: Context, jobs: _Handle, name: str, state: str) -> object:
    found = await context.call(getattr(jobs.definitions[name], state))
    return {"jobs": [vars(it) | {"id": str(it.id)} for it in found]}


async def start(
    context: Context,
    jobs: _Handle,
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


async def finish(context: Context, run: int, **outcome: Any) -> None:
    context.jobs[run].finish(outcome)


async def stop(context: Context, worker: str) -> None:
    started, reporting = context.handles[worker]
    started.stop()
    await reporting


async def close(context: Context, jobs: _Handle) -> None:
    await context.call(jobs.close)


async def run(context: Context, op: str, /, **command: Any) -> object:
    if "jobs" in command and op != "open":
        command["jobs"] = context.handles[command["jobs"]]
    if (function := globals().get("list_jobs" if op == "list" else op)) is None:
        raise NotImplementedError(op)
    return await function(context, **command)
