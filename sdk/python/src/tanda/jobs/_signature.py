"""The parameters of a handler, which are the fields of its job's payload."""

import inspect
import json
from collections.abc import Callable, Collection
from functools import cached_property
from typing import Any

from .._annotations import signature_of
from .._errors import InvalidArgumentError
from ._codec import Codecs, Fields, Memo, Mismatch, UnknownField, check_arguments, encode


class UnfitArgumentError(InvalidArgumentError, TypeError):
    """Also a TypeError, which tests with `FakeJobs` expect for an argument of a wrong type."""


class Signature:
    def __init__(
        self, name: str, handler: Callable[..., object], former: Collection[str] = ()
    ) -> None:
        self._former = frozenset(former)
        self._name = name
        self._globals = getattr(inspect.unwrap(handler), "__globals__", {})
        given = list(signature_of(handler).parameters.values())
        if not given or given[0].kind > given[0].POSITIONAL_OR_KEYWORD:
            raise InvalidArgumentError(f"the handler of {name!r} must take the job first")
        self._signature = inspect.Signature(given[1:])
        if any(it.kind in (it.POSITIONAL_ONLY, it.VAR_POSITIONAL) for it in given[1:]):
            raise InvalidArgumentError(f"each argument of {name!r} needs a name; remove * or /")
        self._named = {it.name: it for it in given[1:] if it.kind is not it.VAR_KEYWORD}
        self._has_rest = len(self._named) < len(given) - 1
        self._required = {it.name for it in self._named.values() if it.default is it.empty}
        self._job_parameter = given[0].name
        self._field_names: set[str] = set()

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
        wanted = signature_of(function).parameters.values()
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
        """Return the payload. With `check`, refuse arguments that the handler would not get."""
        parameters = self.decoder
        try:
            payload = encode(arguments, self._field_names)
            if check:
                if self._job_parameter in arguments:
                    text = "the handler's first parameter has this name; rename one of them"
                    raise Mismatch(text, self._job_parameter)
                check_arguments(parameters, arguments, payload)
        except Mismatch as error:
            text = f"the job {self._name!r} cannot be sent: {error}"
            raise UnfitArgumentError(text) from error.__cause__
        return payload

    def decode(self, payload: bytes) -> dict[str, Any]:
        """Raise ValueError if the payload does not fit, which may be an UnknownField."""
        memo = Memo()
        memo.former = self._former
        try:
            value = json.loads(payload.decode())
            arguments: dict[str, Any] = self.decoder.decode(value, memo)
        except RecursionError:
            raise ValueError("the payload is nested too deeply") from None
        except Mismatch as error:
            # A dead letter keeps only the text, so that includes the error of a constructor.
            cause = f": {error.__cause__}" if error.__cause__ else ""
            raise ValueError(f"{error}{cause}") from None
        if self._job_parameter in arguments:  # Not even `**kwargs` can take it.
            if self._job_parameter not in self._former:
                raise UnknownField(self._job_parameter)
            del arguments[self._job_parameter]
        return arguments

    @cached_property
    def decoder(self) -> Fields:
        """Created at the first use, because an annotation may name a class that follows it."""
        hints = {
            name: Any if it.annotation is it.empty else it.annotation
            for name, it in self._named.items()
        }
        codecs = Codecs()
        try:
            result = codecs.parameters(
                hints, self._required, self._globals, has_rest=self._has_rest
            )
        except (NameError, RecursionError, InvalidArgumentError) as error:
            raise InvalidArgumentError(
                f"check the annotations of {self._name!r}: {error}"
            ) from None
        self._field_names = codecs.field_names
        return result
