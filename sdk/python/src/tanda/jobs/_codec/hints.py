"""Translates annotations into codecs."""

import dataclasses
import enum
import sys
import typing
from collections.abc import Collection, Mapping, Sequence
from types import SimpleNamespace, UnionType, get_original_bases
from typing import Any

from ..._errors import InvalidArgumentError
from . import pydantic_types
from .base import Codec, Difference, Memo
from .containers import ANYTHING, Array, Dictionary, IntegerKey
from .records import Dataclass, Fields, Model
from .scalars import SCALARS, Choice, Enumeration
from .union import Union

_Bindings = Mapping[object, Codec]
"""The codecs for the type parameters of the alias or class that is being translated."""
_Hints = dict[str, tuple[Any, _Bindings]]
"""Each field's annotation, with the bindings of the class that declares it."""
_EXTRA = "__extra_items__"
_UNBOUND: _Bindings = {}
_ANY_FIELDS = Dictionary("dict", dict, ANYTHING, ANYTHING)


class Codecs:
    """Raises InvalidArgumentError for an unsupported type, and NameError for an unknown name."""

    def __init__(self) -> None:
        self.field_names: set[str] = set()
        self._known: dict[object, Codec] = dict(SCALARS)

    def parameters(
        self,
        hints: Mapping[str, Any],
        required: Collection[str],
        names: dict[str, Any],
        *,
        has_rest: bool,
    ) -> Fields:
        scoped = {name: (it, _UNBOUND) for name, it in evaluate(hints, names).items()}
        fields = Fields("dict")
        fields.extra = _ANY_FIELDS if has_rest else None
        return self._fill(fields, scoped, required)

    def _of(self, hint: Any, bound: _Bindings) -> Codec:
        hint, _ = _unqualified(hint)
        kind = typing.get_origin(hint) or hint
        parts = typing.get_args(hint)
        if isinstance(kind, type) and kind in self._known:
            return self._known[kind]
        if isinstance(kind, typing.TypeVar):
            return bound.get(kind, ANYTHING)
        if isinstance(kind, enum.EnumType):
            return self._known.setdefault(kind, Enumeration(typing.cast(Any, kind)))
        if kind is typing.Literal:
            return Choice(_name(hint), parts)
        if kind is UnionType:
            return Union(_name(hint), [self._of(it, bound) for it in parts])
        if isinstance(kind, typing.NewType):
            return self._of(kind.__supertype__, bound)
        if isinstance(kind, typing.TypeAliasType):
            return self._alias(kind, tuple(self._of(it, bound) for it in parts))
        # This also recognizes the class of typing_extensions, without importing it.
        if isinstance(kind, type) and hasattr(kind, "__required_keys__"):
            return self._typed_dict(kind, tuple(self._of(it, bound) for it in parts))
        if dataclasses.is_dataclass(kind):
            return self._dataclass(kind, tuple(self._of(it, bound) for it in parts))
        if pydantic_types.is_model(kind):
            return self._model(kind)
        if pydantic_types.has_schema(kind):
            return pydantic_types.Validated(kind)
        return self._container(hint, kind, parts, bound)

    def _container(self, hint: Any, kind: Any, parts: tuple[Any, ...], bound: _Bindings) -> Codec:
        if kind is tuple and parts and parts[-1] is not ...:
            return Array(_name(hint), kind, [self._of(it, bound) for it in parts])
        if kind in (list, Sequence, set, frozenset, tuple):
            return Array(_name(hint), kind, self._of(parts[0] if parts else Any, bound))
        if kind in (dict, Mapping, frozendict):
            keys, values = (self._of(it, bound) for it in parts or (Any, Any))
            return Dictionary(_name(hint), dict if kind is Mapping else kind, _as_key(keys), values)
        raise InvalidArgumentError(
            f"the type {_name(hint)} cannot be decoded from JSON; use a dataclass or a simpler type"
        )

    def _alias(self, alias: Any, arguments: tuple[Codec, ...]) -> Codec:
        if (key := (alias, arguments)) not in self._known:
            reference = self._known[key] = _Reference(alias.__name__)
            parameters = alias.__type_params__
            bound = dict(zip(parameters, arguments, strict=False))
            names = getattr(sys.modules.get(alias.__module__), "__dict__", {})
            own = {it.__name__: it for it in (alias, *parameters)}
            value = evaluate({"value": alias.__value__}, names | own)["value"]
            reference.target = self._known[key] = self._of(value, bound)
        return self._known[key]

    def _typed_dict(self, kind: Any, arguments: tuple[Codec, ...]) -> Codec:
        if (key := (kind, arguments)) in self._known:
            return self._known[key]
        codec = self._known[key] = Fields(kind.__name__)
        hints = self._hints(kind, arguments)
        if (extra := hints.pop(_EXTRA, None)) and extra[0] is not typing.Never:
            codec.extra = Dictionary(codec.name, dict, ANYTHING, self._of(*extra))
        # `__required_keys__` misses the qualifiers of postponed annotations.
        marks = {name: _unqualified(it)[1] for name, (it, _) in hints.items()}
        required = {name for name in kind.__required_keys__ if "NotRequired" not in marks[name]}
        return self._fill(codec, hints, required | {n for n in hints if "Required" in marks[n]})

    def _dataclass(self, kind: Any, arguments: tuple[Codec, ...]) -> Codec:
        if (key := (kind, arguments)) in self._known:
            return self._known[key]
        codec = self._known[key] = Dataclass(kind)
        hints = self._hints(kind, arguments)
        given = [it for it in dataclasses.fields(kind) if it.init]
        missing = dataclasses.MISSING
        required = {it.name for it in given if it.default is it.default_factory is missing}
        self._fill(codec.fields, {it.name: hints[it.name] for it in given}, required)
        return codec

    def _model(self, kind: Any) -> Codec:
        kind.model_rebuild()  # A field may name a later class.
        codec = self._known[kind] = Model(kind)
        if kind.model_config.get("extra") == "allow":
            codec.fields.extra = _ANY_FIELDS
        given = kind.model_fields
        hints = {name: (it.annotation, _UNBOUND) for name, it in given.items()}
        self._fill(codec.fields, hints, [name for name, it in given.items() if it.is_required()])
        return codec

    def _hints(self, kind: Any, arguments: tuple[Codec, ...]) -> _Hints:
        bound = dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))
        result: _Hints = {}
        for base in reversed(get_original_bases(kind)):
            origin = typing.get_origin(base) or base
            if dataclasses.is_dataclass(origin) or hasattr(origin, "__required_keys__"):
                given = tuple(self._of(it, bound) for it in typing.get_args(base))
                result |= self._hints(origin, given)
        own = typing.get_type_hints(kind, include_extras=True)
        if (extra := getattr(kind, _EXTRA, typing.NoExtraItems)) is not typing.NoExtraItems:
            own |= evaluate({_EXTRA: extra}, vars(sys.modules[kind.__module__]))
        for name, hint in own.items():
            if name not in result or result[name][0] != hint:
                result[name] = hint, bound
        return result

    def _fill(self, fields: Fields, hints: _Hints, required: Collection[str]) -> Fields:
        fields.codecs.update({name: self._of(*it) for name, it in hints.items()})
        fields.required.update(required)
        self.field_names.update(hints)
        return fields


class _Reference(Codec):
    """Stands for a recursive alias inside its own definition."""

    target: Codec

    def __init__(self, name: str) -> None:
        self.name = name

    def decode(self, plain: Any, memo: Memo) -> Any:
        return self.target.decode(plain, memo)

    def cost(self, plain: Any, memo: Memo) -> float:
        return self.target.cost(plain, memo)

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return self.target.compare(sent, plain, memo)

    def is_safe(self, sent: Any) -> bool:
        return self.target.is_safe(sent)


def _as_key(codec: Codec) -> Codec:
    if codec is ANYTHING or int not in codec.json_types:
        return codec
    if str not in codec.json_types:
        return IntegerKey(codec)
    return Union(codec.name, [codec, IntegerKey(codec)])


def evaluate(hints: Mapping[str, Any], names: dict[str, Any]) -> dict[str, Any]:
    # With separate locals, `typing` does not reuse what a name meant in another module.
    return typing.get_type_hints(SimpleNamespace(__annotations__=hints), names, {})


def _unqualified(hint: Any) -> tuple[Any, set[str]]:
    qualifiers = set()
    while (origin := typing.get_origin(hint)) is not None:
        name = "Annotated" if origin is typing.Annotated else getattr(origin, "_name", "")
        if name not in ("Annotated", "Required", "NotRequired", "ReadOnly"):
            break
        qualifiers.add(name)
        hint = typing.get_args(hint)[0]
    return hint, qualifiers


def _name(hint: object) -> str:
    return hint.__name__ if isinstance(hint, type) else str(hint)
