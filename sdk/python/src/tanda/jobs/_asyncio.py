"""Named jobs for asyncio."""

import asyncio
import ssl
import weakref
from collections.abc import AsyncGenerator, Iterable, Sequence
from math import inf
from typing import Any, Self, Unpack, overload

from .._arguments import Duration, Key
from .._token import TokenCallback
from ..fila import Message
from ._endpoint import client_arguments
from ._registry import Registry
from ._sender import AsyncSender
from ._sent import Sent
from ._spec import BaseDefinition, DefineOptions, Spec, check_names, require_name
from ._watchers import AsyncWatcher
lazy from ..fila._run import Group, run_async_group
lazy from ..management import AsyncManagement, JobBatch
lazy from ._batch import Batch, unless_cancelled, with_batch_tenant
lazy from ._continuations import AsyncContinuations
lazy from ._control import StoredJob
lazy from ._decorators import AsyncDecorator, AsyncStubDecorator
lazy from ._many import Windows
lazy from ._middleware import Middleware, nested_async
lazy from ._named_batch import AsyncNamedBatch, BatchId
lazy from ._outgoing import Outgoing, TenantRule
lazy from ._report import JobState, Report
lazy from ._schedules import ScheduleEntry, ScheduleList, When
lazy from ._watch import AsyncWatch
lazy from ._watch_session import WatchDialer
lazy from ._worker import AsyncWorker, WorkerOptions


class AsyncJobs(Registry):
    """`Jobs` for asyncio. Each event loop that uses it has its own connections."""

    def __init__(
        self,
        url: str | None = None,
        *,
        api_key: str | None = None,
        token: TokenCallback | None = None,
        vhost: str | None = None,
        addresses: str | Sequence[str] | None = None,
        tls: ssl.SSLContext | None = None,
        middleware: Iterable[Middleware] = (),
        check_arguments: bool = True,
        reconnect_wait: Duration | None = None,
    ) -> None:
        fila, http = client_arguments(
            url, api_key=api_key, token=token, vhost=vhost, addresses=addresses, tls=tls
        )
        self.management = AsyncManagement(**http)
        """A client with the same login, for job controls, batches and schedules."""
        super().__init__(self.management._inner, middleware, check_arguments)
        self._sender = AsyncSender(fila, self.management, self._queues, reconnect_wait)
        self._watcher = AsyncWatcher(
            self.management,
            lambda handle: self._reports.read(handle),
            lambda: WatchDialer(self.management._inner, token, http["tls"]),
        )
        self._workers: weakref.WeakSet[AsyncWorker] = weakref.WeakSet()

    def define(self, name: str, **options: Unpack[DefineOptions]) -> AsyncDecorator:
        """See `Jobs.define`. The handler is a coroutine function that takes an `AsyncJob`."""
        require_name("the job's name", name)
        check_names(options, DefineOptions)
        return lambda handler: AsyncDefinition(self, self._add(Spec(name, handler, **options)))

    def declare(self, name: str, **options: Unpack[DefineOptions]) -> AsyncStubDecorator:
        """See `Jobs.declare`."""
        require_name("the job's name", name)
        check_names(options, DefineOptions)
        return lambda stub: AsyncDefinition(
            self, self._add(Spec(name, stub, is_declared=True, **options))
        )

    async def send_message(self, message: Message) -> Sent:
        """See `Jobs.send_message`."""
        return await self._send(message, "kept")

    async def send_many(self, messages: Iterable[Message]) -> list[Sent]:
        """See `Jobs.send_many`."""

        async def send(message: Message) -> Sent:
            message = await self._chain.prepare_once_async(message)
            return Sent(message, await self._sender.send(message))

        windows = Windows(messages)
        for window in windows:
            windows.record(await asyncio.gather(*map(send, window), return_exceptions=True))
        return windows.sent

    async def send_batch(
        self,
        name: Key,
        messages: Iterable[Message],
        *,
        then: Message | None = None,
        always: bool = False,
    ) -> JobBatch:
        """See `Jobs.send_batch`."""
        jobs = [await self._chain.prepare_once_async(it) for it in messages]
        then = then and with_batch_tenant(await self._chain.prepare_once_async(then), jobs)
        return unless_cancelled(await self._sender.send_batch(Batch(name, jobs, then, always)))

    def batch(self, job: BaseDefinition[...], name: Key, *, tenant: Key) -> AsyncNamedBatch:
        """See `Jobs.batch`."""
        return AsyncNamedBatch(self, BatchId.of(job.queue, name, tenant))

    async def inspect(self, handle: str) -> Report:
        """See `Jobs.inspect`."""
        return await self._sender.in_thread(self._reports.read, handle)

    async def status(self, handle: str) -> JobState:
        """See `Jobs.status`."""
        return (await self.inspect(handle)).state

    def watch(self, handle: str, timeout: Duration = inf) -> AsyncGenerator[Report]:
        """See `Jobs.watch`. Use it with `async for`."""
        return AsyncWatch(handle, timeout, follows_changes=True).reports(self._watcher)

    async def wait(self, handle: str, timeout: Duration) -> JobState:
        """See `Jobs.wait`."""
        return (await self._final_report(handle, timeout)).state

    @overload
    async def result(self, handle: str, *, timeout: Duration) -> Any: ...
    @overload
    async def result[R](
        self, handle: str, definition: AsyncDefinition[..., R], *, timeout: Duration
    ) -> R: ...
    async def result(self, handle: str, definition: object = None, *, timeout: Duration) -> Any:
        """See `Jobs.result`."""
        read = self._result_reader(definition)
        return read(await self._final_report(handle, timeout))

    async def cancel(self, handle: str, *, force: bool = False, forget_key: bool = False) -> bool:
        """See `Jobs.cancel`."""
        return await self._sender.in_thread(self._reports.cancel, handle, force, forget_key)

    async def set_schedules(
        self, application: str, schedules: Iterable[ScheduleEntry]
    ) -> list[str]:
        """See `Jobs.set_schedules`."""
        declared = ScheduleList(application, schedules)
        for name, entry in declared.entries.items():
            declared.entries[name] = await self._chain.prepare_schedule_async(entry)
        return await self._sender.in_thread(self._control.set_schedules, declared)

    async def apply_queues(self) -> None:
        """See `Jobs.apply_queues`."""
        await self._sender.in_thread(self._control.apply_queues)

    async def run(self, **options: Unpack[WorkerOptions]) -> None:
        """See `Jobs.run`. Cancelling the call stops the worker without waiting for it."""
        await run_async_group(Group([self.start(**options)]))

    def start(self, **options: Unpack[WorkerOptions]) -> AsyncWorker:
        """See `Jobs.start`. The call needs a running event loop."""
        arguments = self._worker_arguments(options)
        self._prepare_process()
        self._workers.add(worker := AsyncWorker(self._sender, *arguments))
        return worker

    async def close(self, timeout: Duration = 10) -> None:
        """See `Jobs.close`. The call closes the workers and the connections of this event loop."""
        loop = asyncio.get_running_loop()
        if workers := [it for it in self._workers if it._task.get_loop() is loop]:
            for worker in workers:
                worker.stop()
            await asyncio.wait([it._task for it in workers])
        await self._watcher.close()
        await self._sender.close(timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def _continuations(self) -> AsyncContinuations:
        return AsyncContinuations(self)

    async def _final_report(self, handle: str, timeout: Duration) -> Report:
        return await AsyncWatch(handle, timeout, follows_changes=False).final_report(self._watcher)

    async def _send(self, message: Message, rule: TenantRule) -> Sent:
        if self._chain.changes_nothing(rule):
            return Sent(message, await self._sender.send(message))
        outgoing = Outgoing(message, rule)
        send, receipt = outgoing.send, None
        async with nested_async(it.send(send) for it in self._middleware):
            message = outgoing.message()
            receipt = await self._sender.send(message)
            send.id = receipt.id
        return Sent(message, receipt)


class AsyncDefinition[**P, R = Any](BaseDefinition[P, R]):
    """A named job, as `AsyncJobs.define` returns it."""

    def __init__(self, jobs: AsyncJobs, spec: Spec) -> None:
        super().__init__(spec, jobs._check_arguments, jobs._chain, jobs._runs)
        self._jobs = jobs

    async def send(self, /, *args: P.args, **kwargs: P.kwargs) -> Sent:
        """See `Definition.send`."""
        return await self._jobs._send(self._encode(args, kwargs), self._tenant_rule())

    async def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> Message:
        """See `Definition.prepare`."""
        return await self._chain.prepare_async(self._encode(args, kwargs), self._tenant_rule())

    async def schedule(self, name: Key, when: When, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """See `Definition.schedule`."""
        jobs, entry = self._jobs, self.schedule_entry(name, when, *args, **kwargs)
        entry = await self._chain.prepare_schedule_async(entry, self._tenant_rule())
        await jobs._sender.in_thread(jobs._control.schedule, entry)

    async def waiting(self, limit: int = 100) -> list[StoredJob]:
        """See `Definition.waiting`."""
        return await self._list(False, limit)

    async def failed(self, limit: int = 100) -> list[StoredJob]:
        """See `Definition.failed`."""
        return await self._list(True, limit)

    async def _list(self, failed: bool, limit: int) -> list[StoredJob]:
        jobs, tenant = self._jobs, self._options.get("tenant")
        return await jobs._sender.in_thread(jobs._control.list, self._spec, failed, tenant, limit)
