"""What a handler's error means for its message: the text of the nack, and whether to retry."""

import traceback
from collections.abc import Iterator
from itertools import islice

from .._errors import ConnectionLostError

MAX_ERROR_LENGTH = 4096
_MAX_ERRORS = 16
_OMISSION = "(more errors are omitted)"


class PermanentError(Exception):
    """A handler raises this error to dead-letter its message without a retry."""


def is_permanent(error: BaseException) -> bool:
    """A group is permanent only if all its leaves are, because a retry may help the others."""
    pending, seen = [error], set()
    while pending:
        if id(it := pending.pop()) in seen or isinstance(it, PermanentError):
            continue
        if not isinstance(it, BaseExceptionGroup):
            return False
        seen.add(id(it))
        pending += it.exceptions
    return True


def describe(error: BaseException) -> str:
    """Return a line for the error, and one for each of its causes and members."""
    lines = list(islice(_lines(error, "", "", set()), _MAX_ERRORS + 1))
    if len(lines) == 1:
        return lines[0]
    if len(lines) > _MAX_ERRORS:
        lines[-1] = _OMISSION
    # A long text must not displace the causes that follow it.
    room = MAX_ERROR_LENGTH
    for count, index in enumerate(sorted(range(len(lines)), key=lambda it: len(lines[it]))):
        lines[index] = lines[index][: room // (len(lines) - count) - 1]
        room -= len(lines[index]) + 1
    return "\n".join(lines)


def _lines(error: BaseException, indent: str, label: str, seen: set[int]) -> Iterator[str]:
    if id(error) in seen:
        return
    seen.add(id(error))
    yield label + _summary(error)
    if isinstance(error, ConnectionLostError):
        return  # Its text quotes the cause already, without tokens.
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            yield from _lines(member, f"{indent}  ", f"{indent}- ", seen)
    if error.__cause__ is not None:
        yield from _lines(error.__cause__, indent, f"{indent}caused by: ", seen)
    elif error.__context__ is not None and not error.__suppress_context__:
        yield from _lines(error.__context__, indent, f"{indent}while handling: ", seen)


def _summary(error: BaseException) -> str:
    try:
        if isinstance(error, PermanentError):
            return str(error) or type(error).__name__
        return "".join(traceback.format_exception_only(error)).strip()
    except Exception:  # noqa: BLE001 - The error's methods are the application's.
        return type(error).__name__
