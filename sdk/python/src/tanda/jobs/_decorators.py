"""The types of what `define` and `declare` return. They derive a job's result from its handler.

A type checker cannot match `Continuation[R]` with a union that has it, hence the overloads.
"""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Concatenate, Protocol, overload

from ._job import AsyncJob, Continuation, Job

if TYPE_CHECKING:
    from ._asyncio import AsyncDefinition
    from ._blocking import Definition

type _Handler[**P, T] = Callable[Concatenate[Job, P], T]
type _AsyncHandler[**P, T] = Callable[Concatenate[AsyncJob, P], Awaitable[T]]


class Decorator(Protocol):
    @overload
    def __call__[**P, R](self, handler: _Handler[P, Continuation[R]], /) -> Definition[P, R]: ...
    @overload
    def __call__[**P, R](
        self, handler: _Handler[P, Continuation[R] | R], /
    ) -> Definition[P, R]: ...


class AsyncDecorator(Protocol):
    @overload
    def __call__[**P, R](
        self, handler: _AsyncHandler[P, Continuation[R]], /
    ) -> AsyncDefinition[P, R]: ...
    @overload
    def __call__[**P, R](
        self, handler: _AsyncHandler[P, Continuation[R] | R], /
    ) -> AsyncDefinition[P, R]: ...


class AsyncStubDecorator(Protocol):
    """A stub need not be a coroutine function."""

    @overload
    def __call__[**P, R](
        self, stub: _AsyncHandler[P, Continuation[R]], /
    ) -> AsyncDefinition[P, R]: ...
    @overload
    def __call__[**P, R](
        self, stub: _AsyncHandler[P, Continuation[R] | R], /
    ) -> AsyncDefinition[P, R]: ...
    @overload
    def __call__[**P, R](
        self, stub: Callable[Concatenate[AsyncJob, P], R], /
    ) -> AsyncDefinition[P, R]: ...
