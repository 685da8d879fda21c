"""The parameters of a handler, which are the fields of its job's payload."""

import inspect
import json
import typing
from collections.abc import Callable
from functools import cached_property
from types import SimpleNamespace
from typing import Any

from .._errors import InvalidArgumentError
from ._codec import Decoder, Decoders, encode


class Signature:
    def __init__(self, name: str, handler: Callable[..., object]) -> None:
        self._name = name
        self._globals = getattr(inspect.unwrap(handler), "__globals__", {})
        given = list(inspect.signature(handler).parameters.values())
        if not given or given[0].kind > given[0].POSITIONAL_OR_KEYWORD:
            raise InvalidArgumentError(f"the handler of {name!r} must take the job first")
        self._signature = inspect.Signature(given[1:])
        if any(it.kind in (it.POSITIONAL_ONLY, it.VAR_POSITIONAL) for it in given[1:]):
            raise InvalidArgumentError(f"each argument of {name!r} needs a name; remove * or /")
        self._named = {it.name: it for it in given[1:] if it.kind is not it.VAR_KEYWORD}
        self._has_rest = len(self._named) < len(given) - 1
        self._required = {it.name for it in self._named.values() if it.default is it.empty}
        self._job_parameter = given[0].name

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Return the arguments of a call by name, or raise TypeError as that call would."""
        if args or not self._required <= kwargs.keys() <= self._named.keys():
            try:
                self._signature.bind(*args, **kwargs)
            except TypeError as error:
                raise TypeError(f"the job {self._name!r} cannot be sent: {error}") from None
            return dict(zip(self._named, args, strict=False)) | kwargs
        return kwargs

    def select(self, function: Callable[..., Any]) -> Callable[[dict[str, Any]], Any]:
        """Adapt a function whose parameters are some of the handler's."""
        wanted = inspect.signature(function).parameters.values()
        names = [it.name for it in wanted if it.kind is not it.VAR_KEYWORD]
        if unknown := [it for it in names if it not in self._named]:
            raise InvalidArgumentError(
                f"`unique` takes {unknown[0]!r}, but the arguments of {self._name!r} are "
                f"{list(self._named)}; use some of those names"
            )
        defaults = {n: it.default for n, it in self._named.items() if n not in self._required}
        if len(names) < len(wanted):
            return lambda given: function(**defaults | given)
        return lambda given: function(**{it: (defaults | given)[it] for it in names})

    def encode(self, arguments: dict[str, Any], *, check: bool = True) -> bytes:
        """Return the payload of a job with these arguments."""
        return encode(arguments)

    def decode(self, payload: bytes) -> dict[str, Any]:
        """Raise ValueError if the payload does not fit."""
        try:
            value = json.loads(payload.decode())
            arguments: dict[str, Any] = self.decoder(value)
        except RecursionError:
            raise ValueError("the payload is nested too deeply") from None
        if self._has_rest:
            value.pop(self._job_parameter, None)
            return {**value, **arguments}
        return arguments

    @cached_property
    def decoder(self) -> Decoder:
        """Created at the first use, because an annotation may name a class that follows it."""
        hints = {
            name: Any if it.annotation is it.empty else it.annotation
            for name, it in self._named.items()
        }
        try:
            hints = typing.get_type_hints(SimpleNamespace(__annotations__=hints), self._globals)
            return Decoders().fields(hints, self._required)
        except (NameError, InvalidArgumentError) as error:
            raise InvalidArgumentError(
                f"check the annotations of {self._name!r}: {error}"
            ) from None
