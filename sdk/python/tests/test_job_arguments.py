"""A handler gets the arguments that were sent, or the send is refused."""

from __future__ import annotations

import enum
import json
import math
import sys
from collections.abc import Sequence
from dataclasses import InitVar, dataclass, field
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any, Literal, NewType, NotRequired, ReadOnly, Required, TypedDict
from uuid import UUID, uuid4

import pytest
import typing_extensions

from tanda import InvalidArgumentError
from tanda.jobs._codec import UnknownField
from tanda.jobs._signature import Signature

ID = UUID(int=1)
UserId = NewType("UserId", int)
type Ids = list[UUID]
type Json = float | int | str | list["Json"] | dict[str, Json] | None
type Tree[T] = T | list[Tree[T]]


class Level(enum.IntEnum):
    LOW = 1


@dataclass
class Grant:
    user: int


@dataclass
class Revoke:
    user: int


@dataclass
class Refund:
    order: int


@dataclass
class PartialRefund(Refund):
    cents: int = 0


@dataclass
class Sum:
    term: Sum | Product | float


@dataclass
class Product:
    term: Sum | Product | float


@dataclass
class Even:
    user: int

    def __post_init__(self) -> None:
        if self.user % 2:
            raise ValueError(f"the secret {self.user} is odd")


@dataclass
class Price:
    cents: int

    def __post_init__(self) -> None:
        self.cents *= 100


@dataclass
class Stamped:
    id: UUID = field(init=False, default_factory=uuid4)


@dataclass
class Login:
    password: InitVar[str]


class Account(TypedDict):
    account: int


class Project(Account):
    project: int


class Preferences(TypedDict):
    language: str
    zone: Annotated[NotRequired[str], "IANA"]


class Patch(typing_extensions.TypedDict, total=False):
    id: ReadOnly[Required[UUID]]
    weight: float


class Labels(TypedDict, extra_items=UUID):
    name: str


class MoreLabels(Labels):
    size: int


@dataclass
class Box[T]:
    item: T
    next: Box[T] | None = None


@dataclass
class Boxes[T](Box[list[T]]):
    label: T | None = None


class Page[T](TypedDict):
    items: list[T]


@dataclass
class Fee:
    cents: float

    def __post_init__(self) -> None:
        self.cents += 100


@dataclass
class Upload:
    data: bytes = field(init=False, default_factory=lambda: uuid4().bytes)


def taking(hint: object, *former: str) -> Signature:
    def handler(job, value): ...

    handler.__annotations__ = {"value": hint}
    return Signature("take", handler, former)


def arriving(hint: object, value: object) -> object:
    signature = taking(hint)
    return signature.decode(signature.encode({"value": value}))["value"]


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Grant | Revoke, Grant(7)),
        (Refund | PartialRefund, PartialRefund(9, 500)),
        (PartialRefund | Refund, Refund(9)),
        (list[Refund] | list[PartialRefund], [PartialRefund(9, 500)]),
        (Account | Project, {"account": 1, "project": 7}),
        (Even | Grant, Grant(7)),
        (datetime | date, date(2027, 1, 4)),
        (date | datetime, datetime(2027, 1, 4)),
        (float | int, 2**53 + 1),
        (int | float, 1.0),
        (Level | bool, True),
        (Literal[1, True], True),
        (UUID | str, ID.hex),
        (Preferences, {"language": "de"}),
        (Patch, {"id": ID}),
        (dict[UserId, str], {7: "admin"}),
        (dict[Level, str], {Level.LOW: "digest"}),
        (Ids | None, [ID]),
        (Json, {"a": [1, 1.0, None, {"b": "c"}]}),
        (Tree[UUID], [ID, [[ID]]]),
        (tuple[Tree[UUID], Tree[date]], ([ID], [date.min])),
        (Labels, {"name": "a", "owner": ID}),
        (MoreLabels, {"name": "a", "size": 1, "owner": ID}),
        (frozendict[int, UUID], frozendict({1: ID})),
        (tuple[Box[UUID], Box[date]], (Box(ID, Box(ID)), Box(date.min))),
        (Boxes[UUID], Boxes([ID], label=ID)),
        (Box, Box([1])),
        (Page[UUID], {"items": [ID]}),
        (timedelta | str, "PT90S"),
        (Any, {"a": [1, 1.0, None, {"b": True}]}),
    ],
)
def test_a_value_arrives_unchanged(hint, value, caplog) -> None:
    assert repr(arriving(hint, value)) == repr(value)
    assert not caplog.records


@pytest.mark.parametrize(
    ("hint", "value", "expected"),
    [
        (list[int], (1, 2), [1, 2]),
        (Sequence[float] | None, (1, 2), [1.0, 2.0]),
        (set[int] | list[str], [1, 1], {1}),
        (float, 1, 1.0),
        (int, Level.LOW, 1),
        (Level, 1, Level.LOW),
        (UUID | None, str(ID), ID),
        (Grant, {"user": 7}, Grant(7)),
        (dict[str, Any] | None, Grant(7), {"user": 7}),
        (Any, [Level.LOW], [1]),
    ],
)
def test_a_value_is_converted_to_its_annotation(hint, value, expected, caplog) -> None:
    assert repr(arriving(hint, value)) == repr(expected)
    assert not caplog.records


def test_arguments_without_annotations_are_sent() -> None:
    signature = Signature("take", lambda job, first, **rest: None)
    arguments = {"first": "a", "second": [1]}
    assert signature.decode(signature.encode(arguments)) == arguments
    for name in arguments:
        with pytest.raises(InvalidArgumentError, match=f"{name}: its UUID arrives as str"):
            signature.encode(arguments | {name: ID})
    with pytest.raises(UnknownField, match="'job'"):
        signature.decode(b'{"first": 1, "job": 2}')
    with pytest.raises(InvalidArgumentError, match="job: "):
        signature.encode({"first": 1, "job": 2})


def circular() -> list[object]:
    result: list[object] = []
    result.append(result)
    return result


@pytest.mark.parametrize(
    ("hint", "value", "text"),
    [
        (Grant | Revoke, Revoke(7), "value: .* as Grant instead of Revoke"),
        (list[Grant | Revoke], [Grant(7), Revoke(7)], r"value\[1\]: "),
        (list[Grant] | list[Revoke], (Revoke(7),), "value: "),
        (str | UUID, ID, "as str instead of UUID"),
        (timedelta | float, 5, "as timedelta instead of float"),
        (date | str, datetime(2027, 1, 4), "as str instead of date"),
        (Grant | dict[str, Any], Grant("secret"), "instead of Grant"),
        (dict[int | str, int], {1: 1}, "value: "),
        (dict[bool, int], {True: 1}, "value: a key does not fit bool"),
        (enum.Enum("Answer", {"UNKNOWN": None}) | None, None, "as Answer instead of NoneType"),
        (dict[str, int], {1: 1, "1": 2}, "value: two keys"),
        (date, datetime(2027, 1, 4), "value: expected date"),
        (list[Grant] | None, [Grant("secret")], r"value\[0\].user: expected int, found str"),
        (dict[str, int], {"secret": None}, r"value\[...\]: expected int"),
        (Patch, {"weight": 1.0}, "value: id is missing"),
        (set[Any], {(1, 2)}, "value: "),
        (Even, {"user": 7}, "value: the constructor of Even raised ValueError"),
        (Login, Login("secret"), "value: the constructor of Login raised TypeError"),
        (list[Patch], [{"id": ID, "weight": math.nan}], r"value\[0\].weight: .*finite"),
        (Any, {"secret": [b"secret"]}, r"value\[...\]\[0\]: its type is bytes"),
        (Grant, Grant("secret\ud800"), "value.user: .*surrogate"),
        (Any, {"secret\ud800": 1}, "value: .*key"),
        (dict[UUID, int], {ID: 1}, "value: .*key"),
        (Any, circular(), "value.*contains itself"),
    ],
    ids=lambda it: ascii(it)[:30],
)
def test_a_refusal_names_the_job_and_the_path_but_no_value(hint, value, text) -> None:
    with pytest.raises(InvalidArgumentError, match=f"'take'.*{text}") as raised:
        taking(hint).encode({"value": value})
    assert "secret" not in str(raised.value)


def test_a_value_that_is_nested_too_deeply_is_refused() -> None:
    value: list[object] = []
    for _ in range(sys.getrecursionlimit()):
        value = [value]
    with pytest.raises(InvalidArgumentError, match=r"value: .*too deeply"):
        taking(Json).encode({"value": value})


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Refund, PartialRefund(9, 500)),
        (list[Refund | None], [PartialRefund(9, 500)] * 2),
        (Account, {"account": 1, "secret": 7}),
        (Price, Price(1)),
        (Stamped, Stamped()),
        (float, 2**53 + 1),
        (timedelta, timedelta(days=10**6, microseconds=1)),
        (int | Level, Level.LOW),
        (Refund, PartialRefund(9)),
        (Fee, Fee(1)),
        (Upload, Upload()),
        (Labels, {"name": "a", 1: ID}),
        (Box, Box(ID)),
        (dict | frozendict, frozendict(a=1)),
        *[
            (hint, wrap(value))
            for value in (ID, Decimal(1), date.min, timedelta(1), (1,), {1}, {1: 2}, Grant(7))
            for hint, wrap in [
                (Any, lambda it: it),
                (object, lambda it: [{"secret": it}]),
                (list, lambda it: [it]),
                (dict[str, Any] | None, lambda it: {"secret": it}),
            ]
        ],
    ],
)
def test_a_value_that_would_change_is_refused(hint: object, value: object) -> None:
    with pytest.raises(InvalidArgumentError, match="'take' cannot be sent: value") as raised:
        taking(hint).encode({"value": value})
    assert "secret" not in str(raised.value)


def test_the_check_constructs_only_the_member_that_arrives_and_only_once() -> None:
    calls = []

    @dataclass
    class Short:
        a: int

        def __post_init__(self) -> None:
            calls.append(type(self))

    @dataclass
    class Long(Short):
        b: int

    signature, arguments = taking(Short | Long), {"value": Long(1, 2)}
    calls.clear()
    signature.encode(arguments, check=False)
    assert calls == []
    signature.encode(arguments)
    assert calls == [Long]


def test_without_the_check_only_encoding_can_fail() -> None:
    signature = taking(Grant | Revoke)
    assert signature.encode({"value": Revoke(7)}, check=False) == b'{"value":{"user":7}}'
    with pytest.raises(InvalidArgumentError, match=r"'take'.*value: "):
        signature.encode({"value": math.inf}, check=False)


@pytest.mark.parametrize(
    ("hint", "stored", "expected"),
    [
        (Grant | Revoke, {"user": 7}, Grant(7)),
        (Refund | PartialRefund, {"order": 9, "cents": 5}, PartialRefund(9, 5)),
        (PartialRefund | None, {"order": 9}, PartialRefund(9)),
        (datetime | str, "2027-01-04T00:00:00.000Z", datetime(2027, 1, 4, tzinfo=UTC)),
        (datetime | None, "2027-01-04", datetime(2027, 1, 4)),
        (dict[UUID, int], {str(ID): 1}, {ID: 1}),
        (Literal[1], 1.0, 1),
        (float, 12345678901234567000, 1.2345678901234567e19),
        (Any, 2**70 + 1, 2**70 + 1),
        (timedelta, 90, timedelta(seconds=90)),
        (timedelta, "PT0S", timedelta()),
        (timedelta, "PT90S", timedelta(seconds=90)),
        (timedelta | None, "PT1M30.5S", timedelta(seconds=90.5)),
        (timedelta, "-PT2562047H0.000001000S", -timedelta(hours=2562047, microseconds=1)),
    ],
)
def test_a_payload_of_another_version_or_language_is_decoded(hint, stored, expected) -> None:
    payload = json.dumps({"value": stored}).encode()
    assert repr(taking(hint).decode(payload)) == repr({"value": expected})


@pytest.mark.parametrize(
    ("hint", "stored"),
    [
        (float, 2**53 + 1),
        *[(timedelta, it) for it in ("-PT0.000000001S", "PT", "P1M", "90", f"PT{10**20}H")],
    ],
)
def test_a_worker_refuses_a_value_that_it_would_round(hint: object, stored: object) -> None:
    with pytest.raises(ValueError, match="value: expected"):
        taking(hint).decode(json.dumps({"value": stored}).encode())


@pytest.mark.parametrize(
    ("hint", "stored", "path"),
    [
        (int, {"value": 1, "new": 1}, "new"),
        (Grant, {"value": {"user": 7, "new": 1}}, "value.new"),
        (Grant | Revoke, {"value": {"user": 7, "new": 1}}, "value.new"),
        (dict[str, list[Account]], {"value": {"key": [{"account": 1, "new": 1}]}}, "value.new"),
        (Box[Grant], {"value": {"item": {"user": 7, "new": 1}}}, "value.item.new"),
    ],
)
def test_an_unknown_field_is_named_unless_it_is_former(
    hint: object, stored: object, path: str
) -> None:
    payload = json.dumps(stored).encode()
    with pytest.raises(UnknownField) as raised:
        taking(hint, "value", "other.new").decode(payload)
    assert raised.value.path == path
    assert "new" not in repr(taking(hint, path).decode(payload))


@pytest.mark.parametrize("stored", [{"new": 1}, {"value": {"next": {"item": 1, "new": 1}}}])
def test_an_unknown_field_takes_precedence_over_a_missing_one(stored: object) -> None:
    with pytest.raises(UnknownField):
        taking(Box[int]).decode(json.dumps(stored).encode())


def test_nested_unions_do_not_take_exponential_time() -> None:
    value: Any = 1
    for _ in range(50):
        value = Sum(value)
    assert arriving(Sum, value) == value


def test_type_statements() -> None:
    type Key = Level
    type Nested[V] = V | list[Nested[V]] | dict[Key, V]
    value = [Grant(1), [{Level.LOW: Grant(2)}]]
    assert repr(arriving(Nested[Grant], value)) == repr(value)
    assert arriving(Nested, [1]) == [1]
