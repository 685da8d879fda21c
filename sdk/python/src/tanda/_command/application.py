"""Finds the application's jobs."""

from collections.abc import Callable
from importlib import import_module
from operator import attrgetter

from .._errors import InvalidArgumentError
from ..jobs import AsyncJobs, Jobs
from ..jobs._registry import is_command_importing

type AnyJobs = Jobs | AsyncJobs

type Load = Callable[[], AnyJobs]
"""Imports the application in a new interpreter, so `pickle` must accept it."""


class UsageError(InvalidArgumentError):
    """A mistake in the command line."""


def import_jobs(target: str) -> AnyJobs:
    module_name, _, name = target.partition(":")
    if not name or not module_name or module_name.startswith("."):
        raise UsageError(f"the jobs are {target!r}; use MODULE:NAME, such as shop.tasks:jobs")
    importing = is_command_importing.set(True)
    try:
        module = import_module(module_name)
    except ModuleNotFoundError as error:
        if not f"{module_name}.".startswith(f"{error.name}."):
            raise
        raise UsageError(
            f"there is no module {module_name!r}; name it as in an import statement, and run the "
            "command in the directory that contains it"
        ) from None
    finally:
        is_command_importing.reset(importing)
    advice = "name a tanda.Jobs or a tanda.AsyncJobs"
    try:
        jobs = attrgetter(name)(module)
    except AttributeError:
        raise UsageError(
            f"the module {module_name!r} has no attribute {name!r}; {advice}"
        ) from None
    if not isinstance(jobs, Jobs | AsyncJobs):
        raise UsageError(f"{target} has the type {type(jobs).__name__}; {advice}")
    return jobs
