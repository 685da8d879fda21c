"""The codecs of objects whose fields have names and annotations."""

import dataclasses
from abc import abstractmethod
from collections.abc import Mapping
from typing import Any

from . import pydantic_types
from .base import (
    LOOSE,
    REJECTIONS,
    UNFIT,
    UNKNOWN,
    Codec,
    Difference,
    Distance,
    Memo,
    Mismatch,
    UnknownField,
    compare_class,
    under,
)
from .containers import Dictionary
from .encoding import parts, to_json


class Fields(Codec):
    """A `TypedDict`, or a handler's parameters."""

    json_types = frozenset({dict})

    def __init__(self, name: str) -> None:
        self.name = name
        # These are filled later, because a field may refer to its own record.
        self.codecs: dict[str, Codec] = {}
        self.required: set[str] = set()
        self.extra: Dictionary | None = None
        """The codec of all other fields together, if the record takes any."""

    def decode(self, plain: Any, memo: Memo) -> Any:
        if type(plain) is not dict:
            raise self.mismatch(plain)
        result, failure, prefix = {}, None, memo.prefix
        # An unknown field takes precedence over a mismatch, because a newer worker may decode it.
        for name, codec in self.codecs.items():
            if name not in plain:
                if name in self.required:
                    failure = failure or Mismatch(f"{name} is missing")
            elif type(item := plain[name]) in codec.safe_types:
                result[name] = item
            else:
                memo.prefix = f"{prefix}{name}."
                try:
                    result[name] = codec.decode(item, memo)
                except Mismatch as error:
                    failure = failure or error.under(f".{name}")
                memo.prefix = prefix
        if len(result) < len(plain):
            result |= self._decode_others(plain, memo)
        if failure:
            raise failure
        return result

    def cost(self, plain: Any, memo: Memo) -> float:
        if type(plain) is not dict or not self.required <= plain.keys():
            return UNFIT
        total: float = 0
        for name, item in plain.items():
            if (codec := self.codecs.get(name)) is None:
                total += LOOSE + self.extra.cost({name: item}, memo) if self.extra else UNKNOWN
            elif type(item) not in codec.safe_types:
                total += codec.cost(item, memo)
        return total

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return compare_class(sent, dict) + self.compare_fields(parts(sent), plain, memo)

    def compare_fields(self, sent: dict[Any, Any], plain: Any, memo: Memo) -> list[Difference]:
        result = []
        if (others := self._others(sent)) and self.extra:
            result += self.extra.compare(others, self._others(plain), memo)
        elif others:
            result.append(Difference(Distance.SUBTYPE, f"it has fields that {self.name} lacks"))
        for name, codec in self.codecs.items():
            if name not in plain or type(item := sent.get(name)) in codec.safe_types:
                continue
            if found := codec.compare(item, plain[name], memo):
                result += under(f".{name}", found)
        return result

    def is_safe(self, sent: Any) -> bool:
        if type(sent) is not dict or not self.required <= sent.keys() <= self.codecs.keys():
            return False
        return all(self.codecs[name].is_safe(it) for name, it in sent.items())

    def _decode_others(self, plain: dict[str, Any], memo: Memo) -> Any:
        if self.extra:
            return self.extra.decode(self._others(plain), memo)
        for name in self._others(plain):
            if memo.prefix + name not in memo.former:
                raise UnknownField(name, memo.prefix, self.name)
        return {}

    def _others(self, fields: dict[Any, Any]) -> dict[Any, Any]:
        return {name: it for name, it in fields.items() if name not in self.codecs}


class Record(Codec):
    """A class whose constructor takes its fields, and may check or change them."""

    json_types = frozenset({dict})
    own_class: type

    def __init__(self, kind: Any) -> None:
        self.name = kind.__name__
        self.fields = Fields(self.name)
        self.own_class = self._kind = kind

    @abstractmethod
    def construct(self, fields: dict[str, Any]) -> Any: ...

    @abstractmethod
    def state(self, instance: Any) -> dict[str, Any]:
        """Return the attributes that decide whether two instances are equal."""

    def decode(self, plain: Any, memo: Memo) -> Any:
        fields = self.fields.decode(plain, memo)
        try:
            result = memo["instance", self, id(plain)] = self.construct(fields)
        except REJECTIONS as error:
            if rule := pydantic_types.broken_rule(error):
                raise Mismatch(f"the validation of {self.name} failed with {rule}") from None
            text = f"the constructor of {self.name} raised {type(error).__name__}"
            raise Mismatch(text) from error
        return result

    def cost(self, plain: Any, memo: Memo) -> float:
        if (total := self.fields.cost(plain, memo)) == UNFIT:
            return total
        # A sender of this class would have written the fields that have defaults too.
        return total + LOOSE * len(self.fields.codecs.keys() - plain.keys())

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        result = self.fields.compare_fields(parts(sent), plain, memo)
        if (kind := type(sent)) not in (self._kind, self.own_class):
            [difference] = compare_class(sent, self._kind)
            if not isinstance(sent, Mapping):
                actual = kind.__name__
                text = f"it arrives as {self.name} instead of {actual}; annotate it as {actual}"
                difference = Difference(difference.distance, text)
            return [difference, *result]
        if (key := ("instance", self, id(plain))) in memo:
            arriving = self.state(memo[key])
            for name, it in self.state(sent).items():
                if _differs(it, arriving.get(name)):
                    text = (
                        f"the constructor of {self.name} gives it another value in the worker; "
                        "make it a field that the constructor stores unchanged"
                    )
                    result.append(Difference(Distance.EQUAL, text, (f".{name}",)))
        return result


class Dataclass(Record):
    def __init__(self, kind: Any) -> None:
        super().__init__(kind)
        self._only_stores = _only_stores(kind)
        self._compared = [it.name for it in dataclasses.fields(kind) if it.compare]

    def construct(self, fields: dict[str, Any]) -> Any:
        return self._kind(**fields)

    def state(self, instance: Any) -> dict[str, Any]:
        if self._only_stores:
            return {}
        return {name: getattr(instance, name, None) for name in self._compared}

    def is_safe(self, sent: Any) -> bool:
        if type(sent) is not self._kind or not self._only_stores:
            return False
        for name, codec in self.fields.codecs.items():
            item = getattr(sent, name)
            if type(item) not in codec.safe_types and not codec.is_safe(item):
                return False
        return True


class Model(Record):
    """A model of pydantic. Its fields travel like those of a dataclass, and then it validates."""

    def __init__(self, kind: Any) -> None:
        super().__init__(kind)
        self.own_class = kind.__pydantic_generic_metadata__["origin"] or kind

    def construct(self, fields: dict[str, Any]) -> Any:
        return self._kind.model_validate(fields, by_alias=False, by_name=True)

    def state(self, instance: Any) -> dict[str, Any]:
        fields = {name: getattr(instance, name, None) for name in self.fields.codecs}
        return fields | (instance.__pydantic_private__ or {})


def _only_stores(kind: Any) -> bool:
    """Return whether the constructor is generated, and takes and stores exactly the fields."""
    code = getattr(kind.__init__, "__code__", None)
    if code is None or not code.co_qualname.startswith("__create_fn__"):
        return False
    if hasattr(kind, "__post_init__"):
        return False
    parameters = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]
    return set(parameters) == {it.name for it in dataclasses.fields(kind)}


def _differs(before: object, after: object) -> bool:
    try:
        # The JSON decides for classes that compare by identity.
        return bool(before != after) and to_json(before) != to_json(after)
    except REJECTIONS:
        return True
