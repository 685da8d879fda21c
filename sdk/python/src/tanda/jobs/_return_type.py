"""Encodes and decodes the results of a handler, by its return annotation."""

import asyncio
import concurrent.futures
import inspect
import operator
import typing
from collections.abc import Awaitable, Callable, Coroutine
from functools import cached_property, reduce
from types import UnionType
from typing import Any

from .._annotations import signature_of
from .._errors import InvalidArgumentError
from ..fila._wire import Value
from ._codec import (
    Codecs,
    Fields,
    Memo,
    Mismatch,
    UnknownField,
    check_arguments,
    encode_value,
    evaluate,
)
from ._errors import NoResultError
from ._job import Continuation

_RESULT_BYTES_MAX = 65536
_REASON_LENGTH_MAX = 250
# The codecs handle the fields of an object, and their errors begin with a field's name.
_FIELD = "result"
# The result of each of these is its last type argument.
_WRAPPERS = Continuation, Awaitable, Coroutine, asyncio.Future, concurrent.futures.Future


class ReturnType:
    def __init__(self, name: str, handler: Callable[..., object]) -> None:
        self._name = name
        self._handler = handler
        self._field_names: set[str] = set()

    def encode(self, result: object, *, check: bool) -> Value:
        """Return the JSON, or a text that says why the result cannot travel."""
        if result is None:
            return b"null"
        try:
            fields = self._fields
            if len(data := encode_value(_FIELD, result, self._field_names)) > _RESULT_BYTES_MAX:
                return (
                    f"the result has {len(data)} bytes of JSON, and the limit is "
                    f"{_RESULT_BYTES_MAX}; store it elsewhere, and return its ID"
                )
            if check:
                check_arguments(fields, {_FIELD: result}, b'{"%s":%s}' % (_FIELD.encode(), data))
            return data
        except (Mismatch, InvalidArgumentError) as error:
            return f"the result cannot be sent: {error}"[:_REASON_LENGTH_MAX]
        except Exception as error:  # noqa: BLE001 - The value's methods are the application's.
            return f"encoding the result raised {type(error).__name__}; return a simpler value"

    def decode(self, plain: object, subject: str = "the result") -> Any:
        try:
            return self._fields.decode({_FIELD: plain}, Memo())[_FIELD]
        except (Mismatch, UnknownField, RecursionError) as error:
            raise NoResultError(
                f"{subject} does not fit the return type of {self._name!r}: {error}; pass the "
                "job's own definition, as its worker has it"
            ) from error.__cause__

    @cached_property
    def _fields(self) -> Fields:
        """Created at the first use, because an untracked job may return any type."""
        hint = signature_of(self._handler).return_annotation
        names = getattr(inspect.unwrap(self._handler), "__globals__", {})
        codecs = Codecs()
        try:
            hint = Any if hint is inspect.Signature.empty else hint
            hints = {_FIELD: _unwrapped(evaluate({_FIELD: hint}, names)[_FIELD])}
            fields = codecs.parameters(hints, hints, names, has_rest=False)
        except (NameError, RecursionError, InvalidArgumentError) as error:
            text = f"check the return annotation of {self._name!r}: {error}"
            raise InvalidArgumentError(text) from None
        self._field_names = codecs.field_names
        return fields


def _unwrapped(hint: Any) -> Any:
    kind, parts = typing.get_origin(hint) or hint, typing.get_args(hint)
    if kind is UnionType:
        return reduce(operator.or_, map(_unwrapped, parts))
    if kind in _WRAPPERS:
        return _unwrapped(parts[-1] or type(None)) if parts else Any
    return hint
