"""Draws annotations and values of them, and follows each value from the sender to the handler."""

import dataclasses
import enum
import operator
import tempfile
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from functools import reduce
from typing import Any, Literal, NamedTuple, NewType, NotRequired, TypeAliasType, TypedDict
from uuid import UUID

from hypothesis import HealthCheck, configuration, given, settings
from hypothesis import strategies as st
from test_job_arguments import Level, taking

from tanda import InvalidArgumentError

# Hypothesis caches its tables even without a database, by default in the working directory.
configuration.set_hypothesis_home_dir(f"{tempfile.gettempdir()}/tanda-hypothesis")
seeded = settings(
    derandomize=True,
    database=None,
    deadline=None,
    max_examples=100,
    suppress_health_check=list(HealthCheck),
)


class Color(enum.Enum):
    RED = "red"
    BLUE = "blue"


class Type(NamedTuple):
    hint: Any
    values: st.SearchStrategy[Any]
    form: str
    """Types whose forms differ never have the same JSON."""


KEYS = [
    Type(str, st.text("a1-é\n", max_size=3) | st.sampled_from(["red", "2027-01-04"]), "text"),
    Type(int, st.integers(), "integer"),
    Type(NewType("UserId", int), st.integers(0, 2), "integer"),
    Type(Level, st.sampled_from(Level), "integer"),
]
SCALARS = [
    *KEYS,
    Type(type(None), st.none(), "null"),
    Type(bool, st.booleans(), "boolean"),
    Type(float, st.floats(allow_nan=False, allow_infinity=False), "fraction"),
    Type(timedelta, st.timedeltas(timedelta(-9999), timedelta(9999)), "fraction"),
    Type(UUID, st.uuids(), "text"),
    Type(Decimal, st.decimals(-9, 9, places=2), "text"),
    Type(date, st.dates(), "text"),
    Type(datetime, st.datetimes(timezones=st.sampled_from([None, UTC])), "text"),
    Type(time, st.times(), "text"),
    Type(Color, st.sampled_from(Color), "text"),
    Type(Literal["red", "a"], st.sampled_from(["red", "a"]), "text"),
]


def list_of(item: Type) -> Type:
    return Type(list[item.hint], st.lists(item.values, max_size=3), "array")


def set_of(item: Type) -> Type:
    return Type(set[item.hint], st.sets(item.values, max_size=2), "array")


def tuple_of(a: Type, b: Type) -> Type:
    return Type(tuple[a.hint, b.hint], st.tuples(a.values, b.values), "array")


def dict_of(key: Type, item: Type) -> Type:
    values = st.dictionaries(key.values, item.values, max_size=2)
    return Type(dict[key.hint, item.hint], values, "object")


def dataclass_of(fields: dict[str, Type]) -> Type:
    kind = dataclasses.make_dataclass("Record", [(n, it.hint) for n, it in fields.items()])
    return Type(kind, st.builds(kind, **{n: it.values for n, it in fields.items()}), "object")


def typed_dict_of(fields: dict[str, Type], last: Type) -> Type:
    hints = {n: it.hint for n, it in fields.items()} | {"z": NotRequired[last.hint]}
    required = {n: it.values for n, it in fields.items()}
    values = st.fixed_dictionaries(required, optional={"z": last.values})
    return Type(TypedDict("Fields", hints), values, "object")


def alias_of(target: Type) -> Type:
    return target._replace(hint=TypeAliasType("Alias", target.hint))


def union_of(members: list[Type]) -> Type:
    hint = reduce(operator.or_, [alias_of(it).hint for it in members])
    return Type(hint, st.one_of([it.values for it in members]), "union")


def types(depth: int, *, ambiguous: bool) -> st.SearchStrategy[Type]:
    scalars = st.sampled_from(SCALARS)
    if depth == 0:
        return scalars
    inner = types(depth - 1, ambiguous=ambiguous)
    fields = st.dictionaries(st.sampled_from("ab"), inner, max_size=2)
    records = st.builds(dataclass_of, fields)
    single = st.one_of(
        scalars,
        records,
        st.builds(list_of, inner),
        st.builds(set_of, scalars),
        st.builds(tuple_of, inner, inner),
        st.builds(dict_of, st.sampled_from(KEYS), inner),
        st.builds(typed_dict_of, fields, inner),
    )
    if ambiguous:
        # Members of one form are the ones that can be confused.
        texts = st.sampled_from([it for it in SCALARS if it.form == "text"])
        twins = st.builds(dataclass_of, st.fixed_dictionaries({"a": inner}))
        groups = single, records, texts, twins, st.builds(list_of, texts)
        members = st.one_of(st.lists(it, min_size=2, max_size=3) for it in groups)
    else:
        members = st.lists(single, min_size=2, max_size=3, unique_by=lambda it: it.form)
        members |= st.lists(
            records, min_size=2, max_size=3, unique_by=lambda it: frozenset(it.hint.__match_args__)
        )
    return st.booleans().flatmap(lambda is_union: members.map(union_of) if is_union else single)


def typed(value: Any) -> object:
    """Return a form whose equality includes the types, so that 1 differs from 1.0 and True."""
    if dataclasses.is_dataclass(value):
        return type(value), typed(vars(value))
    if isinstance(value, dict):
        return dict, {typed(key): typed(it) for key, it in value.items()}
    if isinstance(value, set):
        return set, {typed(it) for it in value}
    if isinstance(value, list | tuple):
        return type(value), [typed(it) for it in value]
    return type(value), value


def outcomes(annotated: Type, sent: Type, data: st.DataObject) -> set[str]:
    return {outcome(annotated.hint, data.draw(sent.values)) for _ in range(4)}


def outcome(hint: object, value: object) -> str:
    signature = taking(hint)
    try:
        payload = signature.encode({"value": value})
    except InvalidArgumentError as error:
        assert "the job 'take' cannot be sent: value" in str(error)
        return "refused"
    arrived = signature.decode(payload)["value"]
    return "equal" if typed(arrived) == typed(value) else "changed"


@seeded
@given(types(2, ambiguous=False), st.data())
def test_a_value_of_an_unambiguous_type_arrives_equal(kind: Type, data: st.DataObject) -> None:
    assert outcomes(kind, kind, data) == {"equal"}


@seeded
@given(types(2, ambiguous=True), st.data())
def test_no_value_of_its_type_changes(kind: Type, data: st.DataObject) -> None:
    assert "changed" not in outcomes(kind, kind, data)


@seeded
@given(types(2, ambiguous=False), st.data())
def test_no_value_without_an_annotation_changes(kind: Type, data: st.DataObject) -> None:
    value, signature = data.draw(kind.values), taking(Any)
    with suppress(InvalidArgumentError):
        assert signature.decode(signature.encode({"value": value})) == {"value": value}


@seeded
@given(types(1, ambiguous=True), types(1, ambiguous=True), st.data())
def test_a_worker_decodes_whatever_was_sent(kind: Type, other: Type, data: st.DataObject) -> None:
    outcomes(kind, other, data)
