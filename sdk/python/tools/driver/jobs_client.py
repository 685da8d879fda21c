"""A `Jobs` or an `AsyncJobs` of the suite, and the handlers of its definitions."""

import asyncio
from concurrent import futures
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

import tanda
lazy from tanda.jobs.testing import AsyncFakeJobs, FakeJobs

from . import typed_job
from .context import Context, emit, in_seconds

letters = ContextVar("letters", default="")


class Client:
    def __init__(self, context: Context, name: str, options: dict[str, Any], fake: bool) -> None:
        self.context = context
        self.name = name
        self.declared: dict[str, dict[str, Any]] = {}
        self.ignoring_cancel: set[str] = set()
        if fake:
            options.pop("url", None)
        self.jobs: Any = (tanda.Jobs if context.blocking else tanda.AsyncJobs)(**options)
        if fake:
            self.fake = (FakeJobs if context.blocking else AsyncFakeJobs)(self.jobs).__enter__()
        self.definitions: dict[str, Any] = {}

    def is_typed(self, name: str) -> bool:
        return bool(self.declared[name].get("typed"))

    def define(self, jobs: Any, name: str, worker: str) -> Any:
        options = dict(self.declared[name])
        options.pop("returns", None)  # Without it, the runner names no result.

        def start_run(job: Any, args: dict[str, Any]) -> Any:
            run = _Run(self, worker, job, args)
            return run.run_blocking() if self.context.blocking else run.run_async()

        def handle(job: Any, text: str, count: int = 0) -> Any:
            return start_run(job, {"text": text, "count": count})

        def handle_dead_letter(job: Any, name: str, args: Any, error: str) -> Any:
            return start_run(job, {"name": name, "args": args, "error": error})

        handler = handle_dead_letter if options.pop("takes_dead_letter", False) else handle
        if options.pop("typed", False):
            handler = typed_job.handler(start_run)
        return jobs.define(name, **options)(handler)

    def select(self, name: str, **options: Any) -> Any:
        return self.definitions[name].options(**in_seconds(options))

    def message(self, args: Any, **options: Any) -> Any:
        return self.select(**options).message(**args)

    def child(self, name: str, args: dict[str, Any], tenant: str | None = None) -> Any:
        return self.definitions[name].options(tenant=tenant).send(**args)

    def send_batch(
        self, batch: str, items: Any, final: Any = None, keyed: bool = False, **options: Any
    ) -> Any:
        messages = [
            self.message(it, **options, idempotency_key=f"k/{index}" if keyed else None)
            for index, it in enumerate(items)
        ]
        then = final and self.message(final["args"], **options | {"name": final["name"]})
        always = bool(final and final.get("always"))
        return self.jobs.send_batch(batch, messages, then=then, always=always)

    def close(self) -> Any:
        return self.jobs.close()


class _Run(futures.Future[dict[str, Any]]):
    """Waits for the command `jobs.finish`, and then does what that says."""

    def __init__(self, client: Client, worker: str, job: Any, args: object) -> None:
        super().__init__()
        self.set_running_or_notify_cancel()
        self.client = client
        self.job = job
        self._ignores_cancel = worker in client.ignoring_cancel
        client.context.jobs[number := next(client.context.numbers)] = self
        seen = {"name": job.name, "args": args, "tenant": job.tenant, "attempt": job.attempt}
        seen |= {"is_last": job.is_last_attempt, "middleware": letters.get()}
        counts = "name", "completed", "failed", "removed"
        seen["batch"] = job.batch and {it: getattr(job.batch, it) for it in counts}
        emit({"event": "run", "worker": worker, "run": number, **seen})

    def finish(self, outcome: dict[str, Any] | Exception) -> None:
        if not self.done():
            self.set_result(outcome if isinstance(outcome, dict) else {"error": str(outcome)})

    def run_blocking(self) -> object:
        while not self._ignores_cancel and futures.wait([self], timeout=0.01).not_done:
            if self.job.delivery.cancelled.is_set():
                return None
        if child := self.result().get("child"):
            self.client.child(**child)
        if batch := self.result().get("send_batch"):
            self.client.send_batch(**batch)
        return self._end()

    async def run_async(self) -> object:
        outcome = asyncio.wrap_future(self)
        while self._ignores_cancel and not outcome.done():
            with suppress(asyncio.CancelledError):
                await asyncio.wait([outcome])
        if child := (await outcome).get("child"):
            await self.client.child(**child)
        if batch := self.result().get("send_batch"):
            await self.client.send_batch(**batch)
        return self._end()

    def _end(self) -> object:
        if error := (outcome := self.result()).get("error"):
            raise (tanda.PermanentError if outcome.get("permanent") else RuntimeError)(error)
        if self.client.is_typed(self.job.name):
            return typed_job.Arguments(**self.job.args)
        if continuation := outcome.get("continuation"):
            parts = (self.client.message(**it) for it in continuation["parts"])
            return self.job.continue_with(parts, then=self.client.message(**continuation["then"]))
        return object() if outcome.get("unencodable") else outcome.get("result")
