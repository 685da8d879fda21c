"""A model of pydantic travels like a dataclass."""

import json
import traceback
from datetime import UTC, datetime, timedelta
from typing import Any, Literal
from uuid import UUID

import pydantic
import pytest
from pydantic import AwareDatetime, BaseModel, Field, HttpUrl, RootModel, SecretStr
from test_job_arguments import ID, arriving, taking

from tanda import InvalidArgumentError
from tanda.jobs._codec import UnknownField


class Order(BaseModel):
    id: UUID = Field(alias="orderId")
    wait: timedelta = timedelta(seconds=90)
    address: Address | None = None


class Address(BaseModel, strict=True):
    zip: str = Field(max_length=5)


class Flat(Address):
    floor: int = 0


class Hook(BaseModel):
    url: HttpUrl
    at: AwareDatetime


class Open(BaseModel, extra="allow"):
    kind: Literal["open"] = "open"


class Closed(BaseModel):
    kind: Literal["closed"] = "closed"


class Box[T](BaseModel):
    item: T


class Login(BaseModel):
    password: SecretStr


class Price(BaseModel):
    cents: int

    @pydantic.field_validator("cents")
    @classmethod
    def add_fee(cls, cents: int) -> int:
        return cents + 100


class Session(BaseModel):
    _user: str = ""


@pydantic.dataclasses.dataclass
class Code:
    zip: str = Field(max_length=5)


def session() -> Session:
    result = Session()
    result._user = "secret"
    return result


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Order, Order(orderId=ID, address=Address(zip="10115"))),
        (list[Address | Flat], [Flat(zip="1"), Address(zip="2")]),
        (Hook, Hook(url="https://example.com/a", at=datetime(2027, 1, 4, tzinfo=UTC))),
        (list[Open | Closed], [Closed(), Open(more=[1])]),
        (Box[UUID], Box[UUID](item=ID)),
        (Box[UUID], Box(item=ID)),
        (RootModel[list[UUID]], RootModel[list[UUID]]([ID])),
        (Code, Code("1")),
    ],
)
def test_a_model_arrives_equal(hint: object, value: object) -> None:
    assert arriving(hint, value) == value


def test_a_payload_has_the_names_of_the_fields_and_no_unset_none() -> None:
    payload = taking(Order).encode({"value": Order(orderId=ID)})
    assert json.loads(payload) == {"value": {"id": str(ID), "wait": 90.0}}
    cleared: Any = arriving(Order, Order(orderId=ID, address=None))
    assert "address" in cleared.model_fields_set


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (Address, Flat(zip="1")),
        (Any, Address(zip="1")),
        (Box, Box(item=ID)),
        (Open, Open(secret=ID)),
        (Login, Login(password="secret")),
        (Price, Price(cents=1)),
        (Session, session()),
        (Address, Address.model_construct(zip="secret")),
    ],
)
def test_a_model_that_would_change_is_refused(hint: object, value: object) -> None:
    with pytest.raises(InvalidArgumentError, match="cannot be sent: value") as raised:
        taking(hint).encode({"value": value})
    assert "secret" not in "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize(
    ("hint", "stored"),
    [
        (Price, {"cents": "1"}),
        (Address, {"zip": "secret"}),
        (Code, {"zip": "secret"}),
        (HttpUrl, "secret"),
    ],
)
def test_a_worker_coerces_and_quotes_nothing(hint: object, stored: object) -> None:
    with pytest.raises(ValueError, match="value") as raised:
        taking(hint).decode(json.dumps({"value": stored}).encode())
    assert "secret" not in "".join(traceback.format_exception(raised.value))


def test_an_unknown_field_of_a_model_is_named() -> None:
    payload = json.dumps({"value": {"id": str(ID), "address": {"zip": "1", "new": 1}}}).encode()
    with pytest.raises(UnknownField, match=r"value\.address\.new"):
        taking(Order).decode(payload)
