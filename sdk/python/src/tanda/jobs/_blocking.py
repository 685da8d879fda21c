"""Named jobs for blocking code."""

import ssl
import weakref
from collections.abc import Callable, Generator, Iterable, Sequence
from inspect import iscoroutinefunction
from math import inf
from typing import Any, Self, Unpack, overload

from .._arguments import Duration, Key, invalid
from ..fila import Message, Receipt
from ..management import Management
from ._endpoint import client_arguments
from ._registry import Registry
from ._sender import Sender
from ._sent import Sent
from ._spec import BaseDefinition, DefineOptions, Spec, check_names, require_name
from ._watchers import Watcher
lazy from ..fila._run import Group, run_group
lazy from ..management import JobBatch
lazy from ._batch import Batch, unless_cancelled, with_batch_tenant
lazy from ._continuations import Continuations
lazy from ._control import StoredJob
lazy from ._decorators import Decorator
lazy from ._many import Windows
lazy from ._middleware import Middleware, nested
lazy from ._named_batch import BatchId, NamedBatch
lazy from ._outgoing import Outgoing, TenantRule
lazy from ._report import JobState, Report
lazy from ._schedules import ScheduleEntry, ScheduleList, When
lazy from ._watch import BlockingWatch
lazy from ._watch_session import WatchDialer
lazy from ._worker import Worker, WorkerOptions


class Jobs(Registry):
    """Defines, sends and runs named jobs. It is thread-safe, and connects at its first use.

    Args:
        url: `http[s]://[USER:PASSWORD@]HOST:PORT[,HOST:PORT...][/PREFIX]`, the HTTP listeners.
            The default is `TANDA_URL`, or else `http://127.0.0.1:15672`.
        api_key: The secret of an API key. The default is the URL's login, or else `TANDA_API_KEY`.
        token: Returns an access token (a JWT); see `tanda.Options`.
        vhost: The virtual host. It is refused with `addresses`, where the API key decides.
        addresses: The Fila listeners, for a broker or a proxy that refuses HTTP upgrades.
        tls: The CAs and the client certificate.
        middleware: Wraps each send and each run. The first is the outermost.
        check_arguments: Whether a send fails if the handler would not get its arguments, and
            whether a worker checks each result in the same way.
        reconnect_wait: Limits the whole wait of a send: for the connection, the queue's settings,
            its creation and the confirmation. By default, each of these steps waits up to 10 s
            for a broker, and a broker that answers pings has 60 s to confirm.
    """

    def __init__(
        self,
        url: str | None = None,
        *,
        api_key: str | None = None,
        token: Callable[[], str] | None = None,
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
        self.management = Management(**http)
        """A client with the same login, for job controls, batches and schedules."""
        super().__init__(self.management, middleware, check_arguments)
        self._sender = Sender(fila, self.management, self._queues, reconnect_wait)
        self._watcher = Watcher(
            self.management,
            lambda handle: self._reports.read(handle),
            lambda: WatchDialer(self.management, token, http["tls"]),
        )
        self._workers: weakref.WeakSet[Worker] = weakref.WeakSet()

    def define(self, name: str, **options: Unpack[DefineOptions]) -> Decorator:
        """Decorate the handler of the job `name`; see `tanda.jobs.DefineOptions`.

        The handler's parameters after the `Job` are the job's arguments. Returning completes the
        job, and a tracked job keeps the return value as its result. Raising fails the attempt, and
        `PermanentError` skips the retries. A body of only `...` has the effect of `declare`.
        """
        require_name("the job's name", name)
        check_names(options, DefineOptions)

        def decorate(handler: Callable[..., object]) -> Any:
            if iscoroutinefunction(handler):
                raise invalid("the handler", handler, "use AsyncJobs for a coroutine function")
            return Definition(self, self._add(Spec(name, handler, **options)))

        return decorate

    def declare(self, name: str, **options: Unpack[DefineOptions]) -> Decorator:
        """Like `define`, for a job that another program runs. Workers and the fake skip it."""
        require_name("the job's name", name)
        check_names(options, DefineOptions)
        return lambda stub: Definition(
            self, self._add(Spec(name, stub, is_declared=True, **options))
        )

    def send_message(self, message: Message) -> Sent:
        """Send the result of a definition's `prepare`, and return once it is on disk.

        The middleware wraps the send, but a message that has a tenant keeps it.
        """
        return self._send(message, "kept")

    def send_many(self, messages: Iterable[Message]) -> list[Sent]:
        """Send the results of `message` or `prepare` in windows of 256.

        The call stops after the first window in which a send fails, and raises a `SendManyError`
        that says which jobs were stored.
        """
        windows = Windows(map(self._chain.prepare_once, messages))
        for window in windows:
            results = zip(window, self._sender.send_each(window), strict=True)
            windows.record(
                [Sent(job, it) if isinstance(it, Receipt) else it for job, it in results]
            )
        return windows.sent

    def send_batch(
        self,
        name: Key,
        messages: Iterable[Message],
        *,
        then: Message | None = None,
        always: bool = False,
    ) -> JobBatch:
        """Send jobs of one queue and tenant as a batch.

        The job `then` runs once all have completed. With `always`, it also runs if some have failed
        or were removed.

        If a send fails, the call raises its error and does not close the batch. If all jobs have
        idempotency keys, the call is safe to repeat. A name that a cancellation has blocked raises
        `BatchCancelledError`.
        """
        jobs = [self._chain.prepare_once(it) for it in messages]
        then = then and with_batch_tenant(self._chain.prepare_once(then), jobs)
        return unless_cancelled(self._sender.send_batch(Batch(name, jobs, then, always)))

    def batch(self, job: BaseDefinition[...], name: Key, *, tenant: Key) -> NamedBatch:
        """Return the batch `name` in the queue of the definition `job`, without I/O.

        `tenant` is "" for jobs without one.
        """
        return NamedBatch(self, BatchId.of(job.queue, name, tenant))

    def inspect(self, handle: str) -> Report:
        """Return the present state, progress, result and error of a tracked job."""
        return self._reports.read(handle)

    def status(self, handle: str) -> JobState:
        """Return the `state` of the job's report."""
        return self.inspect(handle).state

    def watch(self, handle: str, timeout: Duration = inf) -> Generator[Report]:
        """Yield the present report and its changes, up to the final state.

        A slow reader gets only the latest report. The watch continues through an outage. After
        `timeout`, it raises the built-in `TimeoutError`, and the job continues.
        """
        return BlockingWatch(handle, timeout, follows_changes=True).reports(self._watcher)

    def wait(self, handle: str, timeout: Duration) -> JobState:
        """Return the final state of a tracked job, which may be `unknown`; see `watch`."""
        return self._final_report(handle, timeout).state

    @overload
    def result(self, handle: str, *, timeout: Duration) -> Any: ...
    @overload
    def result[R](self, handle: str, definition: Definition[..., R], *, timeout: Duration) -> R: ...
    def result(self, handle: str, definition: object = None, *, timeout: Duration) -> Any:
        """Wait like `wait`, and return the result: decoded by the definition, or as plain JSON.

        The call raises `JobFailedError`, `JobCancelledError` or `NoResultError` if there is none.
        """
        read = self._result_reader(definition)
        return read(self._final_report(handle, timeout))

    def cancel(self, handle: str, *, force: bool = False, forget_key: bool = False) -> bool:
        """Remove a tracked job with its continuation, or return False if nothing is left of it.

        A running job needs `force`, but running parts do not. `forget_key` frees the job's
        idempotency key, so that the job can be sent again.
        """
        return self._reports.cancel(handle, force, forget_key)

    def set_schedules(self, application: str, schedules: Iterable[ScheduleEntry]) -> list[str]:
        """Set all schedules of an application. Call this in a deployment, and not in a worker.

        The call deletes the schedules that an earlier call with this `application` has set and
        the list lacks, and returns their names. It adopts a schedule of no application that has
        the same name and job, and no other tenant. Any other schedule with a listed name fails the
        call before it changes anything. Repeating it neither skips nor repeats an occurrence.
        """
        declared = ScheduleList(application, schedules)
        for name, entry in declared.entries.items():
            declared.entries[name] = self._chain.prepare_schedule(entry)
        return self._control.set_schedules(declared)

    def apply_queues(self) -> None:
        """Give each queue the limits that `queue` has declared, and create the missing ones.

        The call removes no limit, and changes no other setting. Use it in a deployment, and not in
        a worker.
        """
        self._control.apply_queues()

    def run(self, **options: Unpack[WorkerOptions]) -> None:
        """Run jobs until a signal; see `tanda.jobs.WorkerOptions` and `fila.run_workers`.

        Only the main thread can call this method.
        """
        worker = self._create_worker(options)
        run_group(Group([worker]), worker._thread.start)

    def start(self, **options: Unpack[WorkerOptions]) -> Worker:
        """Like `run`, but return at once. The worker runs until its `stop`."""
        worker = self._create_worker(options)
        worker._thread.start()
        return worker

    def close(self, timeout: Duration = 10) -> None:
        """Stop the workers, wait up to `timeout` for pending sends, and disconnect.

        Open watches and waits raise `ClosedError`. A later call connects again.
        """
        for worker in (workers := list(self._workers)):
            worker.stop()
        for worker in workers:
            if worker._thread.is_alive():
                worker._thread.join()
        self._watcher.close()
        self._sender.close(timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _continuations(self) -> Continuations:
        return Continuations(self)

    def _final_report(self, handle: str, timeout: Duration) -> Report:
        return BlockingWatch(handle, timeout, follows_changes=False).final_report(self._watcher)

    def _create_worker(self, options: WorkerOptions) -> Worker:
        arguments = self._worker_arguments(options)
        self._prepare_process()
        self._workers.add(worker := Worker(self._sender, *arguments))
        return worker

    def _send(self, message: Message, rule: TenantRule) -> Sent:
        if self._chain.changes_nothing(rule):
            return Sent(message, self._sender.send(message))
        outgoing = Outgoing(message, rule)
        send, receipt = outgoing.send, None
        with nested(it.send(send) for it in self._middleware):
            message = outgoing.message()
            receipt = self._sender.send(message)
            send.id = receipt.id
        return Sent(message, receipt)


class Definition[**P, R = Any](BaseDefinition[P, R]):
    """A named job, as `Jobs.define` returns it. Its methods take the handler's arguments."""

    def __init__(self, jobs: Jobs, spec: Spec) -> None:
        super().__init__(spec, jobs._check_arguments, jobs._chain, jobs._runs)
        self._jobs = jobs

    def send(self, /, *args: P.args, **kwargs: P.kwargs) -> Sent:
        """Send a job, and return once it is on disk. A missing queue is created."""
        return self._jobs._send(self._encode(args, kwargs), self._tenant_rule())

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> Message:
        """Pass a job through the middleware, and return its message, such as for an outbox."""
        return self.message(*args, **kwargs)

    def schedule(self, name: Key, when: When, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Create or change the queue's schedule `name`, which sends this job at set times.

        `when` is a cron pattern in UTC, or an interval. `Cron` and `Every` have further options.
        The call fails if the schedule belongs to another tenant or job.
        """
        entry = self.schedule_entry(name, when, *args, **kwargs)
        self._jobs._control.schedule(self._chain.prepare_schedule(entry, self._tenant_rule()))

    def waiting(self, limit: int = 100) -> list[StoredJob]:
        """Return jobs that wait for a run. The option `tenant` selects those of one tenant."""
        return self._jobs._control.list(self._spec, False, self._options.get("tenant"), limit)

    def failed(self, limit: int = 100) -> list[StoredJob]:
        """Like `waiting`, for the jobs in the dead-letter queue."""
        return self._jobs._control.list(self._spec, True, self._options.get("tenant"), limit)
