"""Converts between the arguments of a task's call and a job's payload, which names each one."""

import inspect
from collections.abc import Mapping, Sequence
from inspect import Parameter
from typing import Any, NamedTuple

from django.tasks import Task

from .._annotations import signature_of
from ..fila import PermanentError
from ..jobs._codec import UnknownField
from ._header import TaskHeader


class Call(NamedTuple):
    args: Sequence[Any]
    kwargs: Mapping[str, Any]


class Parameters:
    """`*args` is a list under its name. The items of `**kwargs` are fields of the payload."""

    def __init__(self, task: Task) -> None:
        self._path = task.module_path
        self._outer = _signature(task, follow_wrapped=False)
        """Decides which calls are valid, because a decorator may supply or consume arguments."""
        self._inner = _signature(task, follow_wrapped=True)
        """Has the names, which a decorator's `*args` would hide."""

    def to_fields(self, call: Call) -> tuple[dict[str, Any], TaskHeader]:
        """Return the payload, and the header with which `to_call` restores the call."""
        if problem := _problem(self._outer, call):
            raise TypeError(f"the task {self._path} cannot be enqueued: {problem}")
        signature = self._outer if _problem(self._inner, call, partial=True) else self._inner
        names = _names(signature, Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
        names = [_unused(it, call.kwargs) for it in names[: len(call.args)]]
        fields, rest = dict(zip(names, call.args, strict=False)), None
        if further := call.args[len(names) :]:
            rest = _unused(_names(signature, Parameter.VAR_POSITIONAL)[0], call.kwargs)
            fields[rest] = list(further)
        return {**fields, **call.kwargs}, TaskHeader(names, rest)

    def to_call(self, fields: Mapping[str, Any], header: TaskHeader | None) -> Call:
        """Raise UnknownField for an argument that only a newer task takes."""
        if header is None:
            call = self._by_name(fields)
            problem = _problem(self._inner, call)
        elif problem := _problem(self._outer, call := _as_enqueued(fields, header)):
            for name in fields:
                if not self._accepts(name, header):
                    raise UnknownField(name)
        if problem:
            raise PermanentError(f"the arguments do not fit {self._path}: {problem}")
        return call

    def _accepts(self, name: str, header: TaskHeader) -> bool:
        is_keyword = name != header.rest and name not in header.args
        takes_any = is_keyword and bool(_names(self._outer, Parameter.VAR_KEYWORD))
        return takes_any or name in self._outer.parameters

    def _by_name(self, fields: Mapping[str, Any]) -> Call:
        rest = _names(self._inner, Parameter.VAR_KEYWORD)
        named = self._inner.parameters.keys() - rest
        if not rest and (unknown := [it for it in fields if it not in named]):
            raise UnknownField(unknown[0])
        bound = self._inner.bind_partial()
        bound.arguments.update({name: it for name, it in fields.items() if name in named})
        if rest:
            bound.arguments[rest[0]] = {
                name: it for name, it in fields.items() if name not in named
            }
        return Call(bound.args, bound.kwargs)


def _as_enqueued(fields: Mapping[str, Any], header: TaskHeader) -> Call:
    kwargs = dict(fields)
    args = [kwargs.pop(it) for it in header.args]
    return Call([*args, *(kwargs.pop(header.rest) if header.rest else ())], kwargs)


def _signature(task: Task, *, follow_wrapped: bool) -> inspect.Signature:
    """Leaves out the context, which the worker passes."""
    given = list(signature_of(task.func, follow_wrapped=follow_wrapped).parameters.values())
    names_context = task.takes_context and given and given[0].kind is not Parameter.VAR_POSITIONAL
    return inspect.Signature(given[1:] if names_context else given)


def _problem(signature: inspect.Signature, call: Call, *, partial: bool = False) -> str | None:
    try:
        (signature.bind_partial if partial else signature.bind)(*call.args, **call.kwargs)
    except TypeError as error:
        return str(error)
    return None


def _names(signature: inspect.Signature, *kinds: object) -> list[str]:
    return [it.name for it in signature.parameters.values() if it.kind in kinds]


def _unused(name: str, kwargs: Mapping[str, Any]) -> str:
    """A keyword may have the name of `*args`, or of a positional-only parameter."""
    while name in kwargs:
        name = f"*{name}"
    return name
