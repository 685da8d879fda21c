"""The codecs of objects whose fields have names and annotations."""

import dataclasses
from collections.abc import Iterable
from typing import Any

from .base import (
    DROPPED,
    LOOSE,
    REJECTIONS,
    UNFIT,
    Codec,
    Difference,
    Distance,
    Memo,
    Mismatch,
    compare_class,
    under,
)
from .encoding import parts, to_json


class Fields(Codec):
    """A `TypedDict`, or a handler's parameters. A newer sender's unknown fields are ignored."""

    json_types = frozenset({dict})

    def __init__(self, name: str) -> None:
        self.name = name
        # These are filled later, because a field may refer to its own record.
        self.codecs: dict[str, Codec] = {}
        self.required: set[str] = set()

    def decode(self, plain: Any, memo: Memo) -> Any:
        if type(plain) is not dict:
            raise self.mismatch(plain)
        result = {}
        for name, codec in self.codecs.items():
            if name in plain:
                item = plain[name]
                try:
                    is_final = type(item) in codec.safe_types
                    result[name] = item if is_final else codec.decode(item, memo)
                except Mismatch as error:
                    error.under(f".{name}")
                    raise
            elif name in self.required:
                raise Mismatch(f"{name} is missing")
        return result

    def cost(self, plain: Any, memo: Memo) -> float:
        if type(plain) is not dict or not self.required <= plain.keys():
            return UNFIT
        total: float = 0
        for name, item in plain.items():
            if (codec := self.codecs.get(name)) is None:
                total += DROPPED
            elif type(item) not in codec.safe_types:
                total += codec.cost(item, memo)
        return total

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return compare_class(sent, dict) + self.compare_fields(parts(sent), plain, memo)

    def compare_fields(self, sent: dict[Any, Any], plain: Any, memo: Memo) -> list[Difference]:
        result = []
        if not sent.keys() <= self.codecs.keys():
            text = f"it loses the fields that {self.name} does not have; add them, or use a union"
            result.append(Difference(Distance.SUBTYPE, text))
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


class Dataclass(Codec):
    json_types = frozenset({dict})

    def __init__(self, kind: Any) -> None:
        self.name = kind.__name__
        self.fields = Fields(self.name)
        self.own_class = self._kind = kind
        self._only_stores = _only_stores(kind)

    def decode(self, plain: Any, memo: Memo) -> Any:
        fields = self.fields.decode(plain, memo)
        try:
            result = memo["instance", self, id(plain)] = self._kind(**fields)
        except REJECTIONS as error:
            text = f"the constructor of {self.name} raised {type(error).__name__}"
            raise Mismatch(text) from error
        return result

    def cost(self, plain: Any, memo: Memo) -> float:
        if (total := self.fields.cost(plain, memo)) == UNFIT:
            return total
        # A sender of this class would have written the fields that have defaults too.
        return total + LOOSE * len(self.fields.codecs.keys() - plain.keys())

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if type(sent) is self._kind:
            fields = {name: getattr(sent, name) for name in self.fields.codecs}
            result = self.fields.compare_fields(fields, plain, memo)
            if not self._only_stores and ("instance", self, id(plain)) in memo:
                result += self._changes(sent, memo["instance", self, id(plain)], result)
            return result
        [difference] = compare_class(sent, self._kind)
        if dataclasses.is_dataclass(sent):
            actual = type(sent).__name__
            text = f"it arrives as {self.name} instead of {actual}; add {actual} to the annotation"
            difference = Difference(difference.distance, text)
        return [difference, *self.fields.compare_fields(parts(sent), plain, memo)]

    def is_safe(self, sent: Any) -> bool:
        if type(sent) is not self._kind or not self._only_stores:
            return False
        for name, codec in self.fields.codecs.items():
            item = getattr(sent, name)
            if type(item) not in codec.safe_types and not codec.is_safe(item):
                return False
        return True

    def _changes(self, sent: Any, arriving: Any, known: list[Difference]) -> Iterable[Difference]:
        explained = {it.path[0] for it in known}
        for field in dataclasses.fields(sent):
            step = f".{field.name}"
            if field.compare and step not in explained and _differs(sent, arriving, field.name):
                text = f"the constructor of {self.name} gives it another value in the worker"
                yield Difference(Distance.EQUAL, text, path=(step,))


def _only_stores(kind: Any) -> bool:
    """Return whether the constructor is generated, and takes and stores exactly the fields."""
    code = getattr(kind.__init__, "__code__", None)
    if code is None or not code.co_qualname.startswith("__create_fn__"):
        return False
    if hasattr(kind, "__post_init__"):
        return False
    parameters = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]
    return set(parameters) == {it.name for it in dataclasses.fields(kind)}


def _differs(sent: object, arriving: object, name: str) -> bool:
    try:
        before = getattr(sent, name)
        after = getattr(arriving, name)
        # The JSON decides for classes that compare by identity.
        return bool(before != after) and to_json(before) != to_json(after)
    except (*REJECTIONS, AttributeError):
        return False  # A field that holds no data, such as a lock, is not expected to travel.
