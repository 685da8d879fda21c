"""Encodes values as JSON. Annotations play no part, so a payload has no type tags."""

import dataclasses
import enum
import json
from collections.abc import Collection, Mapping
from datetime import date, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from . import pydantic_types
from .base import Mismatch

_FAILURES = TypeError, ValueError, RecursionError


def encode(arguments: Mapping[str, object], fields: Collection[str]) -> bytes:
    """Raise Mismatch with a path that quotes only those keys that are among `fields`."""
    try:
        return to_json(arguments)
    except _FAILURES:
        pass
    for name, value in arguments.items():
        if _fails(value):
            raise _locate(value, fields).under(name)
    raise Mismatch("the arguments are nested too deeply, or a name has a lone surrogate")


def encode_value(name: str, value: object, fields: Collection[str]) -> bytes:
    """Like `encode`, for one value. The path of an error begins with `name`."""
    try:
        return to_json(value)
    except _FAILURES:
        raise _locate(value, fields).under(name) from None


def to_json(value: object) -> bytes:
    return _JSON.encode(value).encode()


def parts(value: Any) -> Any:
    """Return the container whose items the encoder writes for a value."""
    while not isinstance(value, dict | list | tuple):
        value = _simplify(value)
    return value


def _simplify(value: object) -> object:
    match value:
        case UUID() | Decimal():
            return str(value)
        case date() | time():
            return value.isoformat()
        case timedelta():
            return value.total_seconds()
        case enum.Enum():
            return value.value
        case set() | frozenset():
            return list(value)
        case Mapping():
            return dict(value)
    if dataclasses.is_dataclass(value):
        return {it.name: getattr(value, it.name) for it in dataclasses.fields(value) if it.init}
    if pydantic_types.is_model(type(value)):
        return pydantic_types.fields_of(value)
    if pydantic_types.has_schema(type(value)):
        return pydantic_types.to_plain(value)
    raise TypeError(f"its type is {type(value).__name__}; pass an ID or a dataclass instead")


def _fails(value: object) -> bool:
    try:
        to_json(value)
    except _FAILURES:
        return True
    return False


def _locate(value: Any, fields: Collection[str]) -> Mismatch:
    """Descend to the part that cannot be encoded, which the encoder's errors do not name."""
    path = ""
    parents: list[object] = []
    while len(parents) < _DEPTH_MAX:
        if any(value is it for it in parents):
            return Mismatch("it contains itself; pass an ID instead", path)
        parents.append(value)
        if isinstance(value, str | int | float):
            return Mismatch(next(it for k, it in _REASONS.items() if isinstance(value, k)), path)
        try:
            container = parts(value)
        except TypeError as error:
            return Mismatch(str(error), path)
        if isinstance(container, dict):
            if _fails(dict.fromkeys(container)):
                return Mismatch("a key cannot be encoded; use valid strings or integers", path)
            known = container if dataclasses.is_dataclass(value) else fields
            items = [(f".{n}" if n in known else "[...]", it) for n, it in container.items()]
        else:
            items = [(f"[{index}]", it) for index, it in enumerate(container)]
        if (culprit := next((it for it in items if _fails(it[1])), None)) is None:
            break
        path += culprit[0]
        value = culprit[1]
    return Mismatch(TOO_DEEP)


TOO_DEEP = "it is nested too deeply"
_DEPTH_MAX = 100
_REASONS = {
    str: "the string has a lone surrogate; replace or remove it",
    int: "the integer has too many digits; pass a Decimal instead",
    float: "JSON has only finite numbers; pass None or a Decimal instead",
}
_JSON = json.JSONEncoder(
    allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_simplify
)
