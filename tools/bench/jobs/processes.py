"""Starts, observes and stops child processes."""

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

Process = subprocess.Popen[str]


@contextmanager
def running(command: list[str], stop: int = signal.SIGKILL, **options: Any) -> Iterator[Process]:
    with subprocess.Popen(command, text=True, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, stop)
            process.wait()


def check_running(process: Process) -> None:
    if process.poll() is not None:
        raise RuntimeError(f"{process.args!r} ended with status {process.returncode}")


def when_ready[T](server: Process, call: Callable[[], T], refusal: type[Exception]) -> T:
    """Repeats a call while a starting server refuses it."""
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        check_running(server)
        with suppress(refusal):
            return call()
        time.sleep(0.01)
    return call()


def cpu_seconds(process: Process) -> float:
    """Returns the CPU time of a process and of its children, such as Celery's pool."""
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
    # This is the clock ID of `clock_getcpuclockid`. The times in /proc have steps of 10 ms.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in [process.pid, *map(int, children)])
