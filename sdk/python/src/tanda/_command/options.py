"""The options that both commands have."""

import os
from argparse import ArgumentParser
from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import Any, Self

from ..jobs import WorkerOptions
from .application import UsageError


@dataclass(frozen=True)
class Options:
    queue: list[str] | None
    concurrency: int
    timeout: float | None
    grace: float
    processes: int | None
    max_jobs: int | None
    max_memory: int | None
    """In MiB."""

    @classmethod
    def of(cls, arguments: Mapping[str, Any]) -> Self:
        return cls(**{it.name: arguments[it.name] for it in fields(cls)})

    def __post_init__(self) -> None:
        # Django's `call_command` can bypass the parser, so the checks are here.
        limits = {"--max-jobs": self.max_jobs, "--max-memory": self.max_memory}
        for flag, value in {
            "--concurrency": self.concurrency,
            "--timeout": self.timeout,
            "--processes": self.processes,
            **limits,
        }.items():
            if value is not None and not value > 0:
                raise UsageError(f"{flag} is {value}; use a number above 0")
        if not self.grace >= 0:
            raise UsageError(f"--grace is {self.grace}; use 0 or more seconds")
        for flag, value in limits.items():
            if value and not self.processes:
                raise UsageError(f"{flag} needs --processes; add at least --processes 1")
        if self.processes and os.name != "posix":
            raise UsageError("--processes needs a system such as Linux or macOS; omit the option")

    def for_worker(self) -> WorkerOptions:
        return WorkerOptions(
            queues=self.queue, concurrency=self.concurrency, timeout=self.timeout, grace=self.grace
        )


def add_arguments(parser: ArgumentParser) -> None:
    def add(flag: str, kind: type, metavar: str, text: str, default: int | None = None) -> None:
        text += "" if default is None else f"; default {default}"
        parser.add_argument(flag, type=kind, metavar=metavar, help=text, default=default)

    text = "a queue to work on; by default, all; can be repeated"
    parser.add_argument("--queue", action="append", metavar="NAME", help=text)
    add("--concurrency", int, "N", "the most jobs that each process runs for each queue", 8)
    add("--timeout", float, "SECONDS", "the time limit of a job that has none of its own")
    add("--grace", float, "SECONDS", "how long running jobs may continue after a signal", 30)
    add("--processes", int, "N", "run the jobs in N supervised processes, with hard time limits")
    add("--max-jobs", int, "N", "replace a process after N jobs")
    add("--max-memory", int, "MIB", "replace a process that uses more MiB of memory after a job")
