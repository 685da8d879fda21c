"""The codecs of arrays, of objects whose keys are data, and of values without a type."""

from collections.abc import Iterable, Sequence
from itertools import repeat
from typing import Any

from .base import (
    JSON_SCALARS,
    LOOSE,
    UNFIT,
    Codec,
    Difference,
    Distance,
    Memo,
    Mismatch,
    compare_class,
    under,
)
from .encoding import parts


class Array(Codec):
    """`items` is the codec of every item, or a list with one codec for each item of a tuple."""

    json_types = frozenset({list})

    def __init__(self, name: str, declared: type, items: Codec | list[Codec]) -> None:
        self.name = name
        self._declared = declared
        self._kind: Any = list if declared is Sequence else declared
        self._items = items

    def decode(self, plain: Any, memo: Memo) -> Any:
        if not self._fits(plain):
            raise self.mismatch(plain)
        result: list[Any] = []
        try:
            for codec, item in zip(self._codecs(), plain, strict=False):
                result.append(codec.decode(item, memo))
        except Mismatch as error:
            error.under(f"[{len(result)}]")
            raise
        try:
            return self._kind(result)
        except TypeError:
            raise Mismatch("an item of the set is not hashable after decoding") from None

    def cost(self, plain: Any, memo: Memo) -> float:
        if not self._fits(plain):
            return UNFIT
        total: float = 0
        for codec, item in zip(self._codecs(), plain, strict=False):
            total += codec.cost(item, memo)
        return total

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        result = compare_class(sent, self._kind, self._declared)
        items = zip(self._codecs(), parts(sent), plain, strict=False)
        for index, (codec, item, plain_item) in enumerate(items):
            if found := codec.compare(item, plain_item, memo):
                result += under(f"[{index}]", found)
        return result

    def is_safe(self, sent: Any) -> bool:
        if type(sent) not in (self._kind, list, tuple):
            return False
        if isinstance(self._items, list):
            pairs = zip(self._items, sent, strict=True)
            return len(sent) == len(self._items) and all(c.is_safe(it) for c, it in pairs)
        if self._kind in (set, frozenset):  # Other items may arrive as lists, which have no hash.
            return self._items.safe_types.issuperset(map(type, sent))
        return _are_safe(self._items, sent)

    def _fits(self, plain: Any) -> bool:
        items = self._items
        return type(plain) is list and (not isinstance(items, list) or len(plain) == len(items))

    def _codecs(self) -> Iterable[Codec]:
        return self._items if isinstance(self._items, list) else repeat(self._items)


class Dictionary(Codec):
    json_types = frozenset({dict})

    def __init__(self, name: str, kind: Any, keys: Codec, values: Codec) -> None:
        self.name = name
        self._kind = kind
        self._keys = keys
        self._values = values
        # JSON writes every key as a string, so only IntegerKey restores another type.
        self._safe_keys = keys.safe_types & {int if isinstance(keys, IntegerKey) else str}

    def decode(self, plain: Any, memo: Memo) -> Any:
        if type(plain) is not dict:
            raise self.mismatch(plain)
        result = {}
        for text, item in plain.items():
            try:
                key = self._keys.decode(text, memo)
            except Mismatch:
                raise Mismatch(f"a key does not fit {self._keys.name}") from None
            try:
                result[key] = self._values.decode(item, memo)
            except Mismatch as error:
                error.under("[...]")
                raise
        return result if self._kind is dict else self._kind(result)

    def cost(self, plain: Any, memo: Memo) -> float:
        if type(plain) is not dict:
            return UNFIT
        total: float = 0
        for text, item in plain.items():
            total += self._keys.cost(text, memo) + self._values.cost(item, memo)
        return total

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if len(items := parts(sent)) != len(plain):
            return [Difference(Distance.CONVERTED, refusal="two keys have the same text in JSON")]
        result = compare_class(sent, self._kind)
        for (key, item), text in zip(items.items(), plain, strict=True):
            result += under("", self._keys.compare(key, text, memo))
            result += under("[...]", self._values.compare(item, plain[text], memo))
        return result

    def is_safe(self, sent: Any) -> bool:
        if type(sent) is not self._kind:
            return False
        has_safe_keys = self._safe_keys.issuperset(map(type, sent))
        return has_safe_keys and _are_safe(self._values, sent.values())


class IntegerKey(Codec):
    """JSON writes an integer key as a string."""

    json_types = frozenset({str})

    def __init__(self, codec: Codec) -> None:
        self.name = codec.name
        self.safe_types = codec.safe_types
        self._codec = codec

    def decode(self, plain: Any, memo: Memo) -> Any:
        try:
            # A shared memo would confuse temporary integers that get the same `id`.
            return self._codec.decode(int(plain), Memo())
        except ValueError:
            raise self.mismatch(plain) from None

    def cost(self, plain: Any, memo: Memo) -> float:
        try:
            number = int(plain)
        except ValueError:
            return UNFIT
        return self._codec.cost(number, Memo()) + (0 if str(number) == plain else LOOSE)

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return self._codec.compare(sent, int(plain), Memo())


class Anything(Codec):
    """The handler gets the parsed JSON, so only a value that equals its JSON can be sent."""

    name = "Any"
    safe_types = JSON_SCALARS

    def __init__(self) -> None:
        self._array = Array("list", list, self)
        self._object = Dictionary("dict", dict, self, self)

    def decode(self, plain: Any, memo: Memo) -> Any:
        return plain

    def cost(self, plain: Any, memo: Memo) -> float:
        return 0

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if isinstance(sent, list):
            return self._array.compare(sent, plain, memo)
        if isinstance(sent, dict):
            return self._object.compare(sent, plain, memo)
        if sent == plain:
            return compare_class(sent, type(plain))
        actual, arriving = type(sent).__name__, type(plain).__name__
        text = f"its {actual} arrives as {arriving}; annotate it precisely, or pass a {arriving}"
        return [Difference(Distance.CONVERTED, text)]

    def is_safe(self, sent: Any) -> bool:
        # This runs for most sends without annotations, so it avoids a call for each value.
        pending = [sent]
        keys: list[object] = []
        for it in pending:
            if (kind := type(it)) is dict:
                keys += it
                pending += it.values()
            elif kind is list:
                pending += it
            elif kind not in JSON_SCALARS:
                return False
        return _STRING.issuperset(map(type, keys))


def _are_safe(codec: Codec, items: Iterable[object]) -> bool:
    return codec.safe_types.issuperset(map(type, items)) or all(map(codec.is_safe, items))


_STRING = frozenset({str})
ANYTHING = Anything()
