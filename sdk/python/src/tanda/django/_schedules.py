"""Reads a backend's option `schedules`."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.tasks.exceptions import InvalidTask
from django.utils.json import normalize_json
from django.utils.module_loading import import_string

from ..jobs import Cron, Every, ScheduleEntry
from ._backend import TandaBackend
from ._definitions import task_classes
from ._parameters import Call

_KEYS: dict[str, tuple[tuple[type, ...], str]] = {
    "task": ((str,), "a task's dotted path"),
    "when": ((str, timedelta, Cron, Every), "a cron pattern, a timedelta, Cron or Every"),
    "args": ((list, tuple), "a list"),
    "kwargs": ((Mapping,), "a dict"),
}


def schedule_entries(backend: TandaBackend) -> list[ScheduleEntry]:
    """Raise ImproperlyConfigured for the first mistake."""
    schedules, setting = backend.options.get("schedules", {}), f"TASKS[{backend.alias!r}]"
    if not isinstance(schedules, Mapping):
        raise ImproperlyConfigured(
            f"the option schedules of {setting} is a {type(schedules).__name__}; "
            "use a dict whose keys are the names of the schedules"
        )
    entries = []
    for name, given in schedules.items():
        try:
            entries.append(_entry(backend, name, _checked(given)))
        except (ImportError, InvalidTask, TypeError, ValueError) as error:
            raise ImproperlyConfigured(
                f"check the schedule {name!r} of {setting}: {error}"
            ) from error
    return entries


def _entry(backend: TandaBackend, name: str, given: Mapping[str, Any]) -> ScheduleEntry:
    task = import_string(given["task"])
    if not isinstance(task, task_classes()):
        raise TypeError(f"{given['task']} is not a task; decorate it with @task")
    if task.run_after:
        raise ValueError(f"{given['task']} has a run_after; remove it, because 'when' has the time")
    _require_zone(given["when"])
    call = Call(normalize_json(given.get("args", [])), normalize_json(given.get("kwargs", {})))
    definition, fields = backend._definitions.prepare(task.using(backend=backend.alias), call)
    return definition.schedule_entry(name, given["when"], **fields)


def _require_zone(when: object) -> None:
    cron = Cron(when) if isinstance(when, str) else when
    zone = settings.TIME_ZONE
    if isinstance(cron, Cron) and not cron.time_zone and zone not in ("UTC", "Etc/UTC"):
        raise ValueError(
            f"its cron pattern has no time zone, and TIME_ZONE is not UTC; use "
            f"Cron({cron.pattern!r}, {zone!r}) from tanda.jobs, or the zone 'UTC'"
        )


def _checked(given: object) -> Mapping[str, Any]:
    if not isinstance(given, Mapping):
        raise TypeError(f"it is {given!r}; use a dict with the keys {', '.join(_KEYS)}")
    for key, value in given.items():
        if key not in _KEYS:
            raise ValueError(f"it has the unknown key {key!r}; use {', '.join(_KEYS)}")
        types, expected = _KEYS[key]
        if not isinstance(value, types):
            raise TypeError(f"{key!r} is {value!r}; use {expected}")
    for key in ("task", "when"):
        if key not in given:
            raise ValueError(f"it lacks the key {key!r}; add {_KEYS[key][1]}")
    return given
