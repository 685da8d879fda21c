"""Runs a task as a job, with Django's signals."""

import traceback
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from os import getpid
from socket import gethostname

from django.conf import settings
from django.tasks import Task, TaskContext, TaskResult, TaskResultStatus, signals
from django.tasks.base import TaskError
from django.tasks.exceptions import InvalidTask
from django.utils import timezone
from django.utils.json import normalize_json

from .._log import Log
from ..fila import PermanentError
from ..jobs import Job
from ..jobs._codec import UnknownField
from ..jobs._dispatcher import postponement, unknown_argument
from ._header import HEADER, TaskHeader
from ._parameters import Parameters

_log = Log()


def run_task(sender: type, task: Task, parameters: Parameters, job: Job) -> object:
    try:
        result = _started(task, parameters, job)
    except UnknownField as error:
        reason = unknown_argument(job.delivery, error)
        job.delivery.postpone(*postponement(job.delivery, reason, _log))
        return None
    signals.task_started.send(sender, task_result=result)
    context = [TaskContext(task_result=result)] if task.takes_context else []
    try:
        value = task.call(*context, *result.args, **result.kwargs)
    except BaseException as error:  # A management command ends with `sys.exit`.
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
    with suppress(TypeError, ValueError, RecursionError):  # The report then says what is wrong.
        value = normalize_json(value)
    return value


def _started(task: Task, parameters: Parameters, job: Job) -> TaskResult:
    try:
        header = TaskHeader.parse(job.delivery.headers)
        call = parameters.to_call(job.args, header)
        task = _as_enqueued(task, header) if header else task
    except UnknownField:
        raise
    except (TypeError, ValueError, KeyError, InvalidTask) as error:
        text = f"the job's payload and its header {HEADER} describe no call of {task.module_path}"
        raise PermanentError(f"{text}: {error!r}") from None
    now = timezone.now()
    enqueued_at = job.delivery.enqueued_at
    return TaskResult(
        task=task,
        id=header.id if header and header.id else str(job.id),
        status=TaskResultStatus("RUNNING"),
        enqueued_at=enqueued_at if settings.USE_TZ else timezone.make_naive(enqueued_at),
        started_at=now,
        last_attempted_at=now,
        finished_at=None,
        args=list(call.args),
        kwargs=dict(call.kwargs),
        backend=task.backend,
        errors=[],
        # Django counts the attempts by this list. The earlier workers are unknown.
        worker_ids=[""] * (job.attempt - 1) + [f"{gethostname()}:{getpid()}"],
    )


def _as_enqueued(task: Task, header: TaskHeader) -> Task:
    return replace(
        task,
        priority=task.priority if header.priority is None else header.priority,
        run_after=datetime.fromisoformat(header.run_after) if header.run_after else None,
    )
