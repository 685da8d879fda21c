"""Runs a task as a job, with Django's signals and its care of database connections."""

from __future__ import annotations  # Django 6 has no generic Task.

import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from os import getpid
from socket import gethostname
from typing import Any

from django.db import connections
from django.utils import timezone

from ..jobs import Job, Middleware
from ._parameters import Parameters
from ._tasks import Task, TaskContext, TaskError, TaskResult, TaskResultStatus, signals


class CloseOldConnections(Middleware):
    """Treats the database connections around a job as Django does around a request."""

    @contextmanager
    def run(self, job: Job[Any]) -> Iterator[None]:
        self._close()
        try:
            yield
        finally:
            self._close()

    def _close(self) -> None:
        for connection in connections.all(initialized_only=True):
            if not connection.in_atomic_block:  # Closing would break a test's transaction.
                connection.close_if_unusable_or_obsolete()


def run_task(sender: type, task: Task[..., Any], parameters: Parameters, job: Job) -> None:
    call, now = parameters.to_call(job.args), timezone.now()
    result: TaskResult[Any] = TaskResult(
        task=task,
        id=str(job.id),
        status=TaskResultStatus("RUNNING"),
        enqueued_at=job.delivery.enqueued_at,
        started_at=now,
        last_attempted_at=now,
        finished_at=None,
        args=list(call.args),
        kwargs=call.kwargs,
        backend=task.backend,
        errors=[],
        # Django counts the attempts by this list. The earlier workers are unknown.
        worker_ids=[""] * (job.attempt - 1) + [f"{gethostname()}:{getpid()}"],
    )
    signals.task_started.send(sender, task_result=result)
    context = [TaskContext(task_result=result)] if task.takes_context else []
    try:
        value = task.call(*context, *call.args, **call.kwargs)
    except Exception as error:
        failure = TaskError(
            exception_class_path=f"{type(error).__module__}.{type(error).__qualname__}",
            traceback="".join(traceback.format_exception(error)),
        )
        result = replace(
            result, status=TaskResultStatus("FAILED"), finished_at=timezone.now(), errors=[failure]
        )
        # Django's logging takes the exception from this block.
        signals.task_finished.send(sender, task_result=result)
        raise
    result = replace(result, status=TaskResultStatus("SUCCESSFUL"), finished_at=timezone.now())
    object.__setattr__(result, "_return_value", value)
    signals.task_finished.send(sender, task_result=result)
