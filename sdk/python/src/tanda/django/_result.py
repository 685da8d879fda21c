"""Django's view of a job's report."""

import sys
from dataclasses import replace
from typing import Any, Self

from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.base import TaskError

from ..jobs import NoResultError, Report
from ._parameters import Call
from ._result_id import ResultId

_STATUSES = {"waiting": "READY", "running": "RUNNING", "completed": "SUCCESSFUL"}


class Result(TaskResult):
    __slots__ = ()

    @classmethod
    def ready(cls, alias: str, task: Task, result_id: ResultId, call: Call) -> Self:
        """This converts the arguments to JSON's types, or raises Django's error."""
        return cls(
            task=task,
            id=str(result_id),
            status=TaskResultStatus("READY"),
            enqueued_at=result_id.enqueued_at,
            started_at=None,
            last_attempted_at=None,
            finished_at=None,
            args=call.args,
            kwargs=call.kwargs,
            backend=alias,
            errors=[],
            worker_ids=[],
        )

    def with_report(self, report: Report) -> Self:
        status = _STATUSES.get(report.state, "FAILED")
        errors = [_task_error(report)] if status == "FAILED" else []
        result = replace(self, status=TaskResultStatus(status), errors=errors)
        # `refresh` copies only Django's own fields, so this one also holds the error.
        value = report.result
        if report.result_error:
            value = NoResultError(f"the task {self.id} has no return value: {report.result_error}")
        object.__setattr__(result, "_return_value", value)
        return result

    @property
    def return_value(self) -> Any:
        if isinstance(value := super().return_value, NoResultError):
            raise value
        return value


def _task_error(report: Report) -> TaskError:
    if report.state == "cancelled":
        path, text = "tanda.JobCancelledError", "the task was cancelled"
    else:
        text = report.error or "the task has failed; reading its error needs the grant track"
        path = _class_path(text) or "tanda.JobFailedError"
    return TaskError(exception_class_path=path, traceback=text)


def _class_path(error: str) -> str | None:
    """The text of an exception starts with its class. A text must not cause an import."""
    module, _, name = error.partition("\n")[0].partition(":")[0].rpartition(".")
    module = module or "builtins"
    found = vars(sys.modules[module]).get(name) if sys.modules.get(module) else None
    is_exception = isinstance(found, type) and issubclass(found, BaseException)
    return f"{module}.{name}" if is_exception else None
