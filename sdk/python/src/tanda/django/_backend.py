"""Sends Django's tasks as named jobs."""

from __future__ import annotations  # Django 6 has no generic Task.

import threading
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.utils import timezone
from django.utils.module_loading import import_string

from ..jobs import Definition, Job, Jobs
from ._parameters import Parameters
from ._runner import CloseOldConnections, run_task
from ._tasks import BaseTaskBackend, Task, TaskResult, TaskResultStatus, signals

_CLIENT_OPTIONS = "url", "api_key", "token", "vhost", "addresses", "tls", "reconnect_wait"
_RETRY_OPTIONS = "attempts", "backoff"
_OPTIONS = *_CLIENT_OPTIONS, *_RETRY_OPTIONS, "middleware", "tenant"
# Django's priorities are -100 to 100, and Tanda's are 0 to 255.
_PRIORITY_OFFSET = 100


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

    @property
    def jobs(self) -> Jobs:
        """The object that sends and runs this backend's tasks."""
        return self._shared().jobs

    def validate_task(self, task: Task[..., Any]) -> None:
        super().validate_task(task)
        # Django has no list of tasks, and a worker must not import whatever a job names.
        _declared[self.alias].setdefault(task.module_path, task)

    def enqueue(self, task: Task[..., Any], args: Any, kwargs: Any) -> TaskResult[Any]:
        self.validate_task(task)
        # This converts the arguments to JSON's types, or raises Django's error.
        result: TaskResult[Any] = TaskResult(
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
        definition, parameters = self._define(task, task.queue_name)
        fields = parameters.to_fields(result.args, result.kwargs)
        find_tenant = _imported(self.options.get("tenant"))
        sent = definition.options(
            tenant=find_tenant(task, fields) if find_tenant else None,
            priority=int(task.priority) + _PRIORITY_OFFSET,
            delay=task.run_after - timezone.now() if task.run_after else None,
        ).send(**fields)
        result = replace(result, id=str(sent.id))
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def _define_all(self, queues: Sequence[str]) -> None:
        """`using` can send any task to any of the backend's queues."""
        tasks = list(_declared[self.alias].values())
        for queue in self.queues or {*queues, *(it.queue_name for it in tasks)}:
            for task in tasks:
                self._define(task, queue)

    def _define(self, task: Task[..., Any], queue: str) -> tuple[Definition[...], Parameters]:
        shared, key = self._shared(), (queue, task.module_path)
        if found := shared.definitions.get(key):
            return found
        with _lock:
            if key not in shared.definitions:
                declared = _declared[self.alias][task.module_path].using(queue_name=queue)
                parameters = Parameters(declared)

                def handle(_job: Job, /, **_: Any) -> None:
                    run_task(type(self), declared, parameters, _job)

                retries = {it: self.options[it] for it in _RETRY_OPTIONS if it in self.options}
                define = shared.jobs.define(task.module_path, queue=queue, **retries)
                shared.definitions[key] = define(handle), parameters
        return shared.definitions[key]

    def _shared(self) -> _Shared:
        if self.alias not in _shared:
            _shared.setdefault(self.alias, _Shared(self.options))
        return _shared[self.alias]


class _Shared:
    """Django creates a backend for each thread, and those of one alias share a connection."""

    def __init__(self, options: dict[str, Any]) -> None:
        middleware = [_imported(it)() for it in options.get("middleware", ())]
        client = {it: options[it] for it in _CLIENT_OPTIONS if it in options}
        self.jobs = Jobs(**client, middleware=[CloseOldConnections(), *middleware])
        self.definitions: dict[tuple[str, str], tuple[Definition[...], Parameters]] = {}


def _imported(value: object) -> Any:
    return import_string(value) if isinstance(value, str) else value


def _on_setting_changed(*, setting: str, **_: object) -> None:
    while setting == "TASKS" and _shared:
        _shared.popitem()[1].jobs.close()


_declared: dict[str, dict[str, Task[..., Any]]] = defaultdict(dict)
_shared: dict[str, _Shared] = {}
_lock = threading.Lock()
setting_changed.connect(_on_setting_changed)
