"""Recognizes pydantic's classes. Only a program that has such a class imports pydantic."""

import json
from functools import cache
from typing import Any

from .base import UNFIT, Codec, Difference, Distance, Memo, Mismatch, compare_class


class Validated(Codec):
    """A class that only pydantic can convert, such as `HttpUrl`, `EmailStr` or a `RootModel`."""

    def __init__(self, kind: type) -> None:
        self.name = kind.__name__
        self.own_class = kind
        self._adapter = _adapter(kind)

    def decode(self, plain: Any, memo: Memo) -> Any:
        try:
            return self._adapter.validate_json(json.dumps(plain), strict=True, extra="forbid")
        except ValueError:
            raise self.mismatch(plain) from None  # The error quotes the value.

    def cost(self, plain: Any, memo: Memo) -> float:
        try:
            self.decode(plain, memo)
        except Mismatch:
            return UNFIT
        return 0

    def compare(self, sent: Any, plain: Any, memo: Memo) -> list[Difference]:
        if (arriving := self.decode(plain, memo)) == sent:
            return compare_class(sent, type(arriving))
        text = f"it arrives as a {self.name} that is not equal; use another type or value"
        return [Difference(Distance.CONVERTED, text)]


def is_model(kind: object) -> bool:
    return isinstance(kind, type) and getattr(kind, "__pydantic_root_model__", None) is False


def has_schema(kind: object) -> bool:
    return isinstance(kind, type) and hasattr(kind, "__get_pydantic_core_schema__")


def fields_of(model: Any) -> dict[str, Any]:
    """An unset None is left out, so that `exclude_unset` skips it in the handler too."""
    given = model.model_fields_set
    names = [*type(model).model_fields, *(model.model_extra or ())]
    values = vars(model) | (model.model_extra or {})
    return {it: values[it] for it in names if it in given or values.get(it) is not None}


def to_plain(value: object) -> object:
    kind: type = type(value)
    return _adapter(kind).dump_python(value, mode="json")


def broken_rule(error: Any) -> str | None:
    """Return the kind of a ValidationError, whose text quotes the value."""
    if not type(error).__module__.startswith("pydantic_core"):
        return None
    return str(error.errors()[0]["type"])


@cache
def _adapter(kind: Any) -> Any:
    from pydantic import TypeAdapter

    return TypeAdapter(kind)
