"""Converts between the arguments of a task's call and a job's payload, which names each one."""

from __future__ import annotations  # Django 6 has no generic Task.

import inspect
from collections.abc import Mapping, Sequence
from typing import Any

from .._annotations import signature_of
from ..fila import PermanentError
from ._tasks import Task


class Parameters:
    """`*args` is a list under its name. The items of `**kwargs` are fields of the payload."""

    def __init__(self, task: Task[..., Any]) -> None:
        self._path = task.module_path
        given = list(signature_of(task.func).parameters.values())[int(task.takes_context) :]
        self._signature = inspect.Signature(given)
        self._rest = next((it.name for it in given if it.kind is it.VAR_KEYWORD), "")
        self._named = {it.name for it in given} - {self._rest}

    def to_fields(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        try:
            fields = self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"the task {self._path} cannot be enqueued: {error}") from None
        rest = fields.pop(self._rest, {})
        return {**fields, **rest}

    def to_call(self, fields: Mapping[str, Any]) -> inspect.BoundArguments:
        """Unknown fields are ignored, so that an older worker can run a newer job."""
        call = self._signature.bind_partial()
        call.arguments.update({name: it for name, it in fields.items() if name in self._named})
        if self._rest:
            call.arguments[self._rest] = {n: it for n, it in fields.items() if n not in self._named}
        try:
            return self._signature.bind(*call.args, **call.kwargs)
        except TypeError as error:
            raise PermanentError(f"the arguments do not fit {self._path}: {error}") from None
