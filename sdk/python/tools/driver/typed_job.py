"""The arguments of a `typed` job, converted without the SDK's codec."""

import enum
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

_EPOCH = datetime.fromtimestamp(0, UTC)
_MILLISECOND = timedelta(milliseconds=1)


@dataclass
class Record:
    name: str


class Choice(enum.Enum):
    RED = "red"
    GREEN = "green"


@dataclass(kw_only=True)
class Arguments:
    """The result of a `typed` job."""

    text: str
    integer: int
    real: float
    flag: bool
    optional: str | None = None
    items: list[int]
    table: dict[str, str]
    record: Record
    choice: Choice
    time: datetime
    id: UUID
    amount: Decimal


def handler(run: Callable[[Any, dict[str, Any]], Any]) -> Callable[..., Any]:
    """Return a handler that passes its arguments to `run` in the form of `args`."""

    def handle(
        job: Any,
        *,
        text: str,
        integer: int,
        real: float,
        flag: bool,
        optional: str | None = None,
        items: list[int],
        table: dict[str, str],
        record: Record,
        choice: Choice,
        time: datetime,
        id: UUID,
        amount: Decimal,
    ) -> Arguments:
        return run(job, to_suite(**{"optional": optional} | job.args))

    return handle


def to_suite(
    real: float,
    record: Record,
    choice: Choice,
    time: datetime,
    id: UUID,
    amount: Decimal,
    **plain: Any,
) -> dict[str, Any]:
    assert (type(real), type(id), type(amount)) == (float, UUID, Decimal)
    return plain | {
        "real": real,
        "record": {"name": record.name},
        "choice": choice.value,
        "time": (time - _EPOCH) // _MILLISECOND,
        "id": str(id),
        "amount": str(amount),
    }


def arguments(args: dict[str, Any]) -> dict[str, Any]:
    return args | {
        "real": float(args["real"]),
        "record": Record(**args["record"]),
        "choice": Choice(args["choice"]),
        "time": _EPOCH + args["time"] * _MILLISECOND,
        "id": UUID(args["id"]),
        "amount": Decimal(args["amount"]),
    }
