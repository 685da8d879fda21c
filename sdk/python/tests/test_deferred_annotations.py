"""An annotation may name a type that does not exist when it is defined."""

from dataclasses import dataclass
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from tanda import InvalidArgumentError
from tanda.fila._handler import check_handler
from tanda.jobs._signature import Signature

if TYPE_CHECKING:
    from decimal import Decimal

    from tanda import Job
    from tanda.fila import Delivery


def test_a_job_names_a_later_class() -> None:
    def handler(job: Job, first: Order, rest: list[Order] | None) -> Decimal: ...

    def unique(first: Order) -> int:
        return first.id

    signature = Signature("order", handler)
    key = signature.select(unique)

    @dataclass
    class Order:
        id: int

    arguments = {"first": Order(1), "rest": [Order(2)]}
    assert signature.decode(signature.encode(arguments)) == arguments
    assert key(arguments) == 1


def test_the_type_of_an_argument_must_exist_at_its_first_use() -> None:
    def handler(job: Job, price: Decimal) -> None: ...

    signature = Signature("order", handler)
    with pytest.raises(InvalidArgumentError, match=r"'order'.*Decimal"):
        signature.encode({"price": 1})


def test_a_fila_handler_names_a_missing_type() -> None:
    def handler(delivery: Delivery) -> None: ...

    check_handler(handler)


def test_a_django_task_names_a_missing_type() -> None:
    from tanda.django._parameters import Call, Parameters

    def charge(price: Decimal) -> None: ...

    task = SimpleNamespace(func=charge, module_path="shop.charge", takes_context=False)
    assert Parameters(task).to_fields(Call([1], {}))[0] == {"price": 1}
