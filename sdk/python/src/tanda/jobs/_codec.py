"""Encodes arguments as JSON, and decodes them by their annotations."""

import dataclasses
import enum
import json
import typing
from collections import abc
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import NoneType, UnionType
from typing import Any
from uuid import UUID

from .._errors import InvalidArgumentError

Decoder = Callable[[Any], Any]

_FROM_TEXT: dict[object, Decoder] = {
    UUID: UUID,
    Decimal: Decimal,
    datetime: datetime.fromisoformat,
    date: date.fromisoformat,
    time: time.fromisoformat,
}
_COLLECTIONS = {list: list, abc.Sequence: list, set: set, frozenset: frozenset, tuple: tuple}
# What the constructors of the supported types raise.
_MISMATCH = ValueError, TypeError, ArithmeticError


def encode(arguments: Mapping[str, object]) -> bytes:
    try:
        return _JSON.encode(arguments).encode()
    except (TypeError, ValueError) as error:
        raise InvalidArgumentError(f"an argument cannot be encoded as JSON: {error}") from None


def _plain(value: object) -> object:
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
    raise TypeError(f"its type is {type(value).__name__}; pass an ID or a dataclass instead")


_JSON = json.JSONEncoder(allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_plain)


class Decoders:
    """Creates decoders, which raise ValueError. Their errors quote no value: it may be a secret."""

    def __init__(self) -> None:
        self._records: dict[type, Decoder] = {}

    def fields(self, hints: Mapping[str, Any], required: Collection[str]) -> Decoder:
        """Decode an object into a dict of the known fields."""
        decoders = [(name, hint, self.of(hint)) for name, hint in hints.items()]

        def decode(value: Any) -> dict[str, Any]:
            _require(value, dict)
            result = {}
            for name, hint, decoder in decoders:
                if name in value:
                    try:
                        item = value[name]
                        result[name] = item if type(item) is hint else decoder(item)
                    except _MISMATCH as error:
                        raise ValueError(f"{name}: {error}") from None
                elif name in required:
                    raise ValueError(f"{name} is missing")
            return result

        return decode

    def of(self, hint: Any) -> Decoder:
        kind, parts = typing.get_origin(hint) or hint, typing.get_args(hint)
        if kind in (Any, object):
            return lambda it: it
        if kind in (str, int, bool, NoneType):
            return lambda it: _require(it, kind)
        if kind is float:
            return lambda it: float(_require(it, float, int))
        if kind is timedelta:
            return lambda it: timedelta(seconds=_require(it, float, int))
        if kind in _FROM_TEXT:
            return _first_of(hint, [lambda it: _FROM_TEXT[kind](_require(it, str))])
        if isinstance(kind, enum.EnumType):
            return _first_of(hint, [kind])
        if kind is typing.Literal:
            return _first_of(hint, [lambda it: parts[parts.index(it)]])
        if kind in (typing.Union, UnionType):
            return _first_of(hint, [self.of(it) for it in parts])
        if isinstance(kind, typing.NewType):
            return self.of(kind.__supertype__)
        if dataclasses.is_dataclass(kind) or typing.is_typeddict(kind):
            return self._record(kind)
        return self._container(hint, kind, parts)

    def _container(self, hint: Any, kind: Any, parts: tuple[Any, ...]) -> Decoder:
        if kind is tuple and parts and parts[-1] is not ...:
            items = [self.of(it) for it in parts]
            return lambda it: tuple(f(x) for f, x in zip(items, _require(it, list), strict=True))
        if kind in _COLLECTIONS:
            item = self.of(parts[0] if parts else Any)
            return lambda it: _COLLECTIONS[kind](map(item, _require(it, list)))
        if kind in (dict, Mapping):
            keys, values = parts or (Any, Any)
            key, value = _first_of(int, [int]) if keys is int else self.of(keys), self.of(values)
            return lambda it: {key(k): value(v) for k, v in _require(it, dict).items()}
        raise InvalidArgumentError(
            f"the type {_name(hint)} cannot be decoded from JSON; use a dataclass or a simpler type"
        )

    def _record(self, kind: Any) -> Decoder:
        if kind not in self._records:
            # The entry precedes its fields, which may refer to this type.
            self._records[kind] = lambda it: kind(**fields(it))
            hints = typing.get_type_hints(kind)
            if typing.is_typeddict(kind):
                required = kind.__required_keys__
            else:
                given = [it for it in dataclasses.fields(kind) if it.init]
                hints = {it.name: hints[it.name] for it in given}
                missing = dataclasses.MISSING
                required = {it.name for it in given if it.default is it.default_factory is missing}
            fields: Decoder = self.fields(hints, required)
        return self._records[kind]


def _first_of(hint: object, decoders: list[Decoder]) -> Decoder:
    def decode(value: object) -> Any:
        for decoder in decoders:
            with suppress(*_MISMATCH):
                return decoder(value)
        raise ValueError(f"expected {_name(hint)}, found an unfit {type(value).__name__}")

    return decode


def _require(value: Any, *kinds: type) -> Any:
    if type(value) not in kinds:
        raise ValueError(f"expected {kinds[0].__name__}, found {type(value).__name__}")
    return value


def _name(hint: object) -> str:
    return hint.__name__ if isinstance(hint, type) else str(hint)
