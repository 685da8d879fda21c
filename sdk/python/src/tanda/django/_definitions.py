"""Defines a job for each task and queue of a backend."""

import sys
import threading
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from types import ModuleType
from typing import Any, NamedTuple

from django.tasks import Task, task_backends
from django.tasks.backends.base import BaseTaskBackend
from django.utils.module_loading import autodiscover_modules, import_string

from ..jobs import Definition, Job
from ..jobs._format import NAME_HEADER
from ._header import TaskHeader
from ._jobs import BackendJobs
from ._middleware import CloseOldConnections, KeepCaches
from ._parameters import Call, Parameters
from ._result_id import ResultId, digest
from ._runner import run_task

_BROKER_OPTIONS = "url", "vhost", "addresses"
_RETRY_OPTIONS = "attempts", "backoff"
CLIENT_OPTIONS = *_BROKER_OPTIONS, "api_key", "token", "tls", "reconnect_wait"
RUN_OPTIONS = *_RETRY_OPTIONS, "middleware"
# Django's priorities are -100 to 100, and Tanda's are 0 to 255.
_PRIORITY_OFFSET = 100


class _Defined(NamedTuple):
    definition: Definition[...]
    parameters: Parameters


class Definitions:
    def __init__(self, backend: BaseTaskBackend) -> None:
        self._backend = backend
        self._defined: dict[tuple[str, str], _Defined] = {}
        self._lock = threading.Lock()
        self._rivals: dict[str, set[str]] = {}
        """The queues of each backend that uses this broker, but runs tasks with other options."""
        self._declared_for: dict[str, str] = {}
        options = backend.options
        given = [_imported(it)() for it in options.get("middleware", ())]
        middleware = [CloseOldConnections(), KeepCaches(), *given]
        client = _selected(backend, CLIENT_OPTIONS)
        self.jobs = BackendJobs(self._other_owner, **client, middleware=middleware)

    def prepare(
        self, task: Task, call: Call, result_id: str | None = None
    ) -> tuple[Definition[...], dict[str, Any]]:
        """Return the definition with the options of this call, and the job's arguments."""
        definition, parameters = self._define(task, task.queue_name)
        fields, header = parameters.to_fields(call)
        header = replace(
            header,
            backend=self._backend.alias,
            priority=int(task.priority),
            run_after=task.run_after.isoformat() if task.run_after else None,
            id=result_id,
        )
        find_tenant = _imported(self._backend.options.get("tenant"))
        return definition.options(
            tenant=find_tenant(task, fields) if find_tenant else None,
            priority=int(task.priority) + _PRIORITY_OFFSET,
            headers=header.to_headers(),
        ), fields

    def find(self, result_id: ResultId) -> Task | None:
        """Return the task of an ID, with its queue."""

        def named(tasks: Mapping[str, Task]) -> Task | None:
            found = (it for name, it in [*tasks.items()] if digest(name) == result_id.task_digest)
            return next(found, None)

        alias = self._backend.alias
        if (task := named(_declared[alias])) is None:
            autodiscover_modules("tasks")
            task = named(_imported_tasks())
        if task is None:
            return None
        for queue in self._backend.queues or {task.queue_name, *(it for it, _ in [*self._defined])}:
            if digest(queue) == result_id.queue_digest:
                return task.using(backend=alias, queue_name=queue)
        return None

    def define_all(self, queues: Sequence[str], tanda_backends: Iterable[BaseTaskBackend]) -> None:
        """`using` can send any task of any backend to any of this backend's queues."""
        own = self._backend
        self._rivals = {
            it.alias: it.queues
            for it in tanda_backends
            if share_broker(it, own) and _selected(it, RUN_OPTIONS) != _selected(own, RUN_OPTIONS)
        }
        tasks = _imported_tasks()
        for declared in (*_declared.values(), _declared[own.alias]):
            tasks |= declared
        self._declared_for = {name: it.backend for name, it in tasks.items()}
        likely = [it for it in tasks.values() if it.backend not in self._rivals] or tasks.values()
        for queue in own.queues or {*queues, *(it.queue_name for it in likely)}:
            for task in tasks.values():
                self._define(task, queue)

    def _define(self, task: Task, queue: str) -> _Defined:
        key, backend = (queue, task.module_path), self._backend
        if found := self._defined.get(key):
            return found
        with self._lock:
            if key not in self._defined:
                task = task.using(backend=backend.alias, queue_name=queue)
                parameters = Parameters(task)

                # The names of these parameters must differ from those of the task.
                def handle(_tanda_job: Job, /, **_tanda_fields: Any) -> Any:
                    return run_task(type(backend), task, parameters, _tanda_job)

                retries = _selected(backend, _RETRY_OPTIONS)
                define = self.jobs.define(task.module_path, queue=queue, **retries)
                self._defined[key] = _Defined(define(handle), parameters)
        return self._defined[key]

    def _other_owner(self, queue: str, headers: Mapping[str, str]) -> str | None:
        if not self._rivals:
            return None
        alias = self._declared_for.get(headers.get(NAME_HEADER, ""), "")
        with suppress(TypeError, ValueError):  # The run reports a malformed header.
            if (header := TaskHeader.parse(headers)) and header.backend:
                alias = str(header.backend)
        queues = self._rivals.get(alias)
        return alias if queues is not None and (not queues or queue in queues) else None


def declare(alias: str, task: Task) -> None:
    """Django has no list of tasks, and a worker must not import whatever a job names."""
    _declared[alias].setdefault(task.module_path, task)


def share_broker(first: BaseTaskBackend, second: BaseTaskBackend) -> bool:
    return _selected(first, _BROKER_OPTIONS) == _selected(second, _BROKER_OPTIONS)


def task_classes() -> tuple[type[Task], ...]:
    """Another package's backend may have its own class of tasks."""
    return tuple({it.task_class for it in task_backends.all()})


def _imported_tasks() -> dict[str, Task]:
    """Finds the tasks of other kinds of backends, which never call `declare`."""
    classes = task_classes()
    # `isinstance` would evaluate lazy objects, and `vars` would import lazy modules.
    return {
        it.module_path: it
        for module in list(sys.modules.values())
        if issubclass(type(module), ModuleType)
        for it in list(object.__getattribute__(module, "__dict__").values())
        if issubclass(type(it), classes)
    }


def _selected(backend: BaseTaskBackend, names: Sequence[str]) -> dict[str, Any]:
    return {it: backend.options[it] for it in names if it in backend.options}


def _imported(value: object) -> Any:
    return import_string(value) if isinstance(value, str) else value


_declared: dict[str, dict[str, Task]] = defaultdict(dict)
