"""The interface of a codec, which handles the values of one annotation."""

from abc import ABC, abstractmethod
from collections.abc import Collection
from enum import IntEnum
from types import NoneType
from typing import Any, NamedTuple

JSON_SCALARS: frozenset[type] = frozenset({str, int, float, bool, NoneType})
# What the constructors of the supported types raise for a value that does not fit.
REJECTIONS = ValueError, TypeError, ArithmeticError

# The costs of decoding. Any number of loose fits is better than an unknown field.
LOOSE = 1
UNKNOWN = 2**32
UNFIT = float("inf")


class Mismatch(ValueError):
    """A value cannot travel. Each container prepends its step to the path."""

    def __init__(self, reason: str, path: str = "") -> None:
        self.reason = reason
        self.path = path

    def under(self, step: str) -> Mismatch:
        self.path = step + self.path
        return self

    def __str__(self) -> str:
        return f"{self.path.removeprefix('.')}: {self.reason}" if self.path else self.reason


class UnknownField(ValueError):
    """A payload has a field that `record` lacks. The path has only the names of fields."""

    def __init__(self, name: str, prefix: str = "", record: str = "") -> None:
        self.path = prefix + name
        self.prefix = prefix
        self.record = record
        super().__init__(f"the argument {self.path!r} is unknown")


class Distance(IntEnum):
    """How far a sent value is from what a codec returns for it."""

    EQUAL = 0
    """The classes differ but the values are equal, as with an `IntEnum` and an `int`."""
    SUBTYPE = 1
    CONVERTED = 2


class Difference(NamedTuple):
    """A place where the handler gets something else. It is harmless unless it has a refusal."""

    distance: Distance
    refusal: str = ""
    path: tuple[str, ...] = ()


def under(step: str, differences: list[Difference]) -> list[Difference]:
    return [Difference(it.distance, it.refusal, (step, *it.path)) for it in differences]


class Memo(dict[tuple[str, "Codec", int], Any]):
    """Results for one payload, by their kind, their codec and the `id` of their plain value."""

    former: Collection[str] = ()
    """The paths of the unknown fields to ignore."""
    prefix = ""
    """The path of the record that is being decoded, with a final dot."""


class Codec(ABC):
    name: str
    json_types: frozenset[type] = JSON_SCALARS | {list, dict}
    """The types of the plain values that may fit."""
    safe_types: frozenset[type] = frozenset()
    """Every value of exactly one of these types arrives intact, so a plain one needs no work."""
    own_class: type | tuple[()] = ()
    """In a union, instances of this class belong to this member even if their JSON is unfit."""

    @abstractmethod
    def decode(self, plain: Any, memo: Memo) -> Any:
        """Return the value for the handler, or raise Mismatch or UnknownField."""

    @abstractmethod
    def cost(self, plain: Any, memo: Memo) -> float:
        """Return 0 for an exact fit, and at most UNFIT. This constructs no dataclass."""

    @abstractmethod
    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        """Return how the decoded value differs from the sent one. `plain` must fit."""

    def is_safe(self, sent: Any) -> bool:
        """Return whether the value's types prove that decoding and comparing would find nothing."""
        return type(sent) in self.safe_types

    def mismatch(self, plain: object) -> Mismatch:
        unfit = "an unfit " if type(plain) in self.json_types else ""
        return Mismatch(f"expected {self.name}, found {unfit}{type(plain).__name__}")


def compare_class(sent: object, arriving: type, declared: type | None = None) -> list[Difference]:
    if type(sent) is arriving:
        return []
    is_subtype = isinstance(sent, declared or arriving)
    return [Difference(Distance.SUBTYPE if is_subtype else Distance.CONVERTED)]
