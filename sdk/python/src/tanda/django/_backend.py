"""Sends Django's tasks as named jobs."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, timedelta
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.tasks import Task, TaskResult, signals, task_backends
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone

from ..fila import Message
from ..fila._message import encode_message
from ..jobs import Jobs
from ..jobs._format import TRACK_HEADER, Handle
from ._commit import DeferredSend, OnCommit, awaits_commit
from ._definitions import CLIENT_OPTIONS, RUN_OPTIONS, Definitions, declare
from ._parameters import Call
from ._result import Result
from ._result_id import ResultId

_OWN_OPTIONS = "on_commit", "results", "tenant", "application", "schedules"
_OPTIONS = *CLIENT_OPTIONS, *RUN_OPTIONS, *_OWN_OPTIONS


class TandaBackend(BaseTaskBackend):
    """A task is the job with the name of its `module_path`."""

    supports_async_task = True
    supports_defer = True
    supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        if unknown := self.options.keys() - _OPTIONS:
            raise ImproperlyConfigured(
                f"TASKS[{alias!r}] has the unknown option {min(unknown)!r}; "
                f"use {', '.join(_OPTIONS)}"
            )
        if "schedules" in self.options and "application" not in self.options:
            raise ImproperlyConfigured(
                f"TASKS[{alias!r}] has the option schedules; also name their application"
            )
        self._on_commit = OnCommit(alias, self.options.get("on_commit"))
        self.supports_get_result = self.options.get("results", True)
        if not isinstance(self.supports_get_result, bool):
            raise ImproperlyConfigured(
                f"the option results of TASKS[{alias!r}] is {self.supports_get_result!r}; "
                "use True or False"
            )

    @property
    def jobs(self) -> Jobs:
        """The object that sends and runs this backend's tasks."""
        return self._definitions.jobs

    def validate_task(self, task: Task) -> None:
        super().validate_task(task)
        declare(self.alias, task)

    def enqueue(self, task: Task, args: Any, kwargs: Any) -> TaskResult:
        self.validate_task(task)
        result = Result.ready(self.alias, task, ResultId.create(task), Call(args, kwargs))
        transactions = self._on_commit.open_transactions(task.module_path)
        call = Call(result.args, result.kwargs)
        definition, fields = self._definitions.prepare(task, call, result.id)
        message = definition.options(delay=_delay(task))._encode((), fields)
        if self.supports_get_result:
            # The option `track` would need a queue that deduplicates, and the tenant in the ID.
            message = replace(message, headers={**(message.headers or {}), TRACK_HEADER: result.id})
        if transactions:
            # The middleware runs now, because it may read the state of the request.
            message = self.jobs._chain.prepare(message, definition._tenant_rule())
            self._defer(message, result).wait_for(transactions)
        else:
            self.jobs._send(message, definition._tenant_rule())
            signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        result = self._ready_result(result_id)
        if awaits_commit(result_id):
            return result
        report = self.jobs.inspect(Handle.text(result.task.queue_name, result_id))
        if report.state == "unknown":
            raise TaskResultDoesNotExist(
                f"the broker has no task {result_id}; its transaction has not committed, "
                "or its queue's result-retention has passed"
            )
        return result.with_report(report)

    def handle_of(self, result_id: str) -> str:
        """Return the handle of a task's job, for `jobs.wait`, `jobs.watch` and `jobs.cancel`."""
        return Handle.text(self._ready_result(result_id).task.queue_name, result_id)

    def _ready_result(self, result_id: str) -> Result:
        if not self.supports_get_result:
            raise NotImplementedError(
                f"TASKS[{self.alias!r}] stores no results; set its option results to True"
            )
        parsed = ResultId.parse(result_id)
        if parsed is None or (task := self._definitions.find(parsed)) is None:
            raise TaskResultDoesNotExist(
                f"the ID {result_id!r} belongs to no imported task in the QUEUES of "
                f"TASKS[{self.alias!r}]; pass the `id` of a result of `enqueue`"
            )
        return Result.ready(self.alias, task, parsed, Call([], {}))

    def _defer(self, message: Message, result: TaskResult) -> DeferredSend:
        jobs, task = self.jobs, result.task
        encode_message(message)  # Raises the errors that need no broker.

        def send() -> None:
            jobs._sender.send(replace(message, delay=_delay(task)))
            signals.task_enqueued.send_robust(type(self), task_result=result)

        return DeferredSend(task.module_path, result.id, send)

    def _define_all(self, queues: Sequence[str]) -> None:
        """Prepare a worker, which may be asked to work on `queues`."""
        self._definitions.define_all(queues, tanda_backends().values())

    @property
    def _definitions(self) -> Definitions:
        if self.alias not in _definitions:
            _definitions.setdefault(self.alias, Definitions(self))
        return _definitions[self.alias]


def tanda_backends() -> dict[str, TandaBackend]:
    return {it.alias: it for it in task_backends.all() if isinstance(it, TandaBackend)}


def _delay(task: Task) -> timedelta | None:
    if not task.run_after:
        return None
    # `astimezone` reads a naive time in the zone of the process, which Django sets to TIME_ZONE.
    delay: timedelta = task.run_after.astimezone(UTC) - timezone.now().astimezone(UTC)
    return delay


def _on_setting_changed(*, setting: str, **_: object) -> None:
    if setting == "TASKS":
        while _definitions:
            _definitions.popitem()[1].jobs.close()


# Django creates a backend for each thread, and those of one alias share these objects.
_definitions: dict[str, Definitions] = {}
setting_changed.connect(_on_setting_changed)
