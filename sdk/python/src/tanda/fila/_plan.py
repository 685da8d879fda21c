"""The hook through which named jobs tell a worker how to run each delivery."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from ._delivery import AsyncDelivery
from ._retries import Retries

if TYPE_CHECKING:
    from ._worker import AsyncWorker


@dataclass(frozen=True)
class Plan:
    """How one delivery runs."""

    name: str | None = None
    """The job's name, for the log."""
    retries: Retries = field(default_factory=Retries)
    timeout: float | None = None
    """The job's own time limit in seconds, which overrides the worker's."""
    unique_header: str | None = None
    """A job with this header keeps its lease after a timeout, until its handler returns."""
    worker: AsyncWorker | None = None
    """Another worker of the client, whose handler, concurrency, time limit and stop then apply."""


DEFAULT_PLAN = Plan()

type Planner = Callable[[AsyncDelivery], Plan | None]
"""Runs on the client's event loop. It returns None while the right worker is still starting."""
