"""Sends Django's tasks as named jobs."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, timedelta
from typing import Any
from uuid import uuid4

from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.tasks import Task, TaskResult, TaskResultStatus, signals, task_backends
from django.tasks.backends.base import BaseTaskBackend
from django.utils import timezone

from ..fila import Message
from ..fila._message import encode_message
from ..jobs import Jobs
from ._commit import DeferredSend, OnCommit
from ._definitions import CLIENT_OPTIONS, RUN_OPTIONS, Definitions, declare
from ._parameters import Call

_OPTIONS = *CLIENT_OPTIONS, *RUN_OPTIONS, "on_commit", "tenant", "application", "schedules"


class TandaBackend(BaseTaskBackend):
    """A task is the job with the name of its `module_path`. The backend stores no results."""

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

    @property
    def jobs(self) -> Jobs:
        """The object that sends and runs this backend's tasks."""
        return self._definitions.jobs

    def validate_task(self, task: Task) -> None:
        super().validate_task(task)
        declare(self.alias, task)

    def enqueue(self, task: Task, args: Any, kwargs: Any) -> TaskResult:
        self.validate_task(task)
        # This converts the arguments to JSON's types, or raises Django's error.
        result = TaskResult(
            task=task,
            id="",
            status=TaskResultStatus("READY"),
            enqueued_at=timezone.now(),
            started_at=None,
            last_attempted_at=None,
            finished_at=None,
            args=args,
            kwargs=kwargs,
            backend=self.alias,
            errors=[],
            worker_ids=[],
        )
        transactions = self._on_commit.open_transactions(task.module_path)
        result_id = str(uuid4()) if transactions else None
        call = Call(result.args, result.kwargs)
        definition, fields = self._definitions.prepare(task, call, result_id)
        definition = definition.options(delay=_delay(task))
        if result_id:
            result = replace(result, id=result_id)
            # The middleware runs now, because it may read the state of the request.
            self._defer(definition.message(**fields), result).wait_for(transactions)
        else:
            result = replace(result, id=str(definition.send(**fields).id))
            signals.task_enqueued.send(type(self), task_result=result)
        return result

    def _defer(self, message: Message, result: TaskResult) -> DeferredSend:
        jobs, task = self.jobs, result.task
        encode_message(message)  # Raises the errors that need no broker.

        def send() -> None:
            jobs._sender.send(replace(message, delay=_delay(task)))
            signals.task_enqueued.send_robust(type(self), task_result=result)

        return DeferredSend(f"the task {task.module_path} with the ID {result.id}", send)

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
