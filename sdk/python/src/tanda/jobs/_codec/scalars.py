"""The codecs of values that have no annotated parts."""

import enum
import re
from abc import abstractmethod
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import NoneType
from typing import Any
from uuid import UUID
lazy from fractions import Fraction

from .base import (
    JSON_SCALARS,
    LOOSE,
    REJECTIONS,
    UNFIT,
    Codec,
    Difference,
    Distance,
    Memo,
    compare_class,
)
from .containers import ANYTHING

_IMPRECISE = "it loses precision as a float; use a smaller value or another type"
_DURATION = re.compile(r"(-?)PT(?=\d)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?", re.ASCII)


class Primitive(Codec):
    def __init__(self, kind: type) -> None:
        self.name = kind.__name__
        self.json_types = self.safe_types = frozenset({kind})
        self._kind = kind

    def decode(self, plain: Any, memo: Memo) -> Any:
        if type(plain) is not self._kind:
            raise self.mismatch(plain)
        return plain

    def cost(self, plain: Any, memo: Memo) -> float:
        return 0 if type(plain) is self._kind else UNFIT

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return _compare_value(sent, plain)


class _Converted(Codec):
    @abstractmethod
    def convert(self, plain: Any) -> Any:
        """Raise one of REJECTIONS if the value does not fit."""

    @abstractmethod
    def is_usual(self, plain: Any, value: Any) -> bool:
        """Return whether senders write the value in this form."""

    def decode(self, plain: Any, memo: Memo) -> Any:
        try:
            if type(plain) in self.json_types:
                return self.convert(plain)
        except REJECTIONS:
            pass  # The error may quote the value.
        raise self.mismatch(plain)

    def cost(self, plain: Any, memo: Memo) -> float:
        if type(plain) not in self.json_types:
            return UNFIT
        try:
            return 0 if self.is_usual(plain, self.convert(plain)) else LOOSE
        except REJECTIONS:
            return UNFIT

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return _compare_value(sent, self.convert(plain))


class _Number(_Converted):
    json_types = frozenset({float, int})

    def is_usual(self, plain: Any, value: Any) -> bool:
        return type(plain) is float


class Float(_Number):
    name = "float"
    safe_types = frozenset({float})

    def convert(self, plain: Any) -> Any:
        value = float(plain)
        # Go and JavaScript write a large float as its shortest digits, followed by zeros.
        if type(plain) is int and value != plain and Fraction(repr(value)) != plain:
            raise ValueError
        return value

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if isinstance(sent, int):
            return [Difference(Distance.SUBTYPE, "" if float(sent) == sent else _IMPRECISE)]
        return super().compare(sent, plain, memo)

    def is_safe(self, sent: Any) -> bool:
        return type(sent) is float or (type(sent) is int and abs(sent) <= 2**53)


class Seconds(_Number):
    """Python sends a number of seconds, and Go a duration in ISO 8601."""

    name = "timedelta"
    json_types = frozenset({float, int, str})
    own_class = timedelta

    def convert(self, plain: Any) -> Any:
        if type(plain) is not str:
            return timedelta(seconds=plain)
        if (match := _DURATION.fullmatch(plain)) is None:
            raise ValueError
        hours, minutes, seconds = (Fraction(it or 0) for it in match.groups()[1:])
        microseconds = (3600 * hours + 60 * minutes + seconds) * 10**6
        if not microseconds.is_integer():
            raise ValueError
        return timedelta(microseconds=int(-microseconds if match[1] else microseconds))

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if isinstance(sent, timedelta) and sent != self.convert(plain):
            return [Difference(Distance.EQUAL, _IMPRECISE)]
        return compare_class(sent, timedelta)

    def is_safe(self, sent: Any) -> bool:
        # A float resolves the microseconds of a century.
        return type(sent) is timedelta and abs(sent.days) < 36_500


class Text(_Converted):
    json_types = frozenset({str})
    own_class: type

    def __init__(self, kind: type, parse: Callable[[str], object], usual: str) -> None:
        self.name = kind.__name__
        self.safe_types = frozenset({kind})
        self.own_class = kind
        self._parse = parse
        self._usual = re.compile(usual)

    def convert(self, plain: Any) -> Any:
        return self._parse(plain)

    def is_usual(self, plain: Any, value: Any) -> bool:
        return self._usual.match(plain) is not None

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        return compare_class(sent, self.own_class)


class Enumeration(_Converted):
    def __init__(self, kind: type[enum.Enum]) -> None:
        self.name = kind.__name__
        self.own_class = self._kind = kind
        if all(type(it.value) in JSON_SCALARS for it in kind):
            self.safe_types = frozenset({kind})
        # `_missing_` may accept any value.
        if not any("_missing_" in vars(it) for it in kind.__mro__ if it is not enum.Enum):
            self.json_types = _json_types([it.value for it in kind])

    def convert(self, plain: Any) -> Any:
        return self._kind(plain)

    def is_usual(self, plain: Any, value: Any) -> bool:
        return type(value.value) is type(plain) and value.value == plain


class Choice(_Converted):
    """A `Literal`."""

    def __init__(self, name: str, values: tuple[Any, ...]) -> None:
        self.name = name
        self._values = values
        self._plain = [it.value if isinstance(it, enum.Enum) else it for it in values]
        self._exact = [(type(it), it) for it in self._plain]
        self.json_types = _json_types(self._plain)

    def convert(self, plain: Any) -> Any:
        if self.is_usual(plain, None):
            return self._values[self._exact.index((type(plain), plain))]
        return self._values[self._plain.index(plain)]

    def is_usual(self, plain: Any, value: Any) -> bool:
        return (type(plain), plain) in self._exact

    def is_safe(self, sent: Any) -> bool:
        return self.is_usual(sent, None) and type(self.convert(sent)) is type(sent)


def _json_types(values: list[object]) -> frozenset[type]:
    """Return the types of the plain values that may equal one of these."""
    kinds = frozenset(map(type, values))
    if not kinds <= JSON_SCALARS:
        return Codec.json_types
    numbers = frozenset({int, float, bool})
    return kinds | numbers if kinds & numbers else kinds


def _compare_value(sent: object, arriving: object) -> list[Difference]:
    if type(sent) is type(arriving):
        return []
    is_related = isinstance(sent, type(arriving)) or isinstance(arriving, type(sent))
    return [Difference(Distance.EQUAL if is_related and sent == arriving else Distance.CONVERTED)]


# The parsers accept more than the usual forms: `datetime.fromisoformat` also takes a date.
SCALARS: dict[object, Codec] = {
    **dict.fromkeys([Any, object], ANYTHING),
    **{it: Primitive(it) for it in (str, int, bool, NoneType)},
    float: Float(),
    timedelta: Seconds(),
    UUID: Text(UUID, UUID, r".{8}-"),
    Decimal: Text(Decimal, Decimal, r"-?([1-9]|0(?!\d)|Infinity|s?NaN)"),
    datetime: Text(datetime, datetime.fromisoformat, r"\d{4}-\d\d-\d\d."),
    date: Text(date, date.fromisoformat, r"\d{4}-\d\d-"),
    time: Text(time, time.fromisoformat, r"\d\d:"),
}
