"""Shows where the handlers of a worker process are, even if one holds the GIL."""

import faulthandler
import signal
import traceback
from collections.abc import Coroutine, Iterator
from types import FrameType
from typing import Any

DUMP_AND_EXIT = getattr(signal, "SIGVTALRM", signal.SIGTERM)
"""Applications rarely use this signal, and by default it ends a process without a core dump."""

_THREADS_MAX = 10_000
# The functions through which a thread runs a job's code.
_JOB_FRAMES = " in run_blocking\n", " in run_async\n", " in _run_for_job\n"


def dump_on_signal(file: int) -> None:
    signal.signal(DUMP_AND_EXIT, signal.SIG_DFL)
    faulthandler.register(DUMP_AND_EXIT, file, chain=True, max_threads=_THREADS_MAX)


def threads_of_jobs(dump: str) -> list[str]:
    return [it for it in dump.split("\n\n") if any(frame in it for frame in _JOB_FRAMES)]


def format_coroutine(coroutine: Coroutine[Any, Any, object]) -> str:
    """A suspended coroutine is on no thread's stack."""

    def frames(awaited: object) -> Iterator[tuple[FrameType, int]]:
        while frame := getattr(awaited, "cr_frame", None):
            yield frame, frame.f_lineno
            awaited = getattr(awaited, "cr_await", None)

    lines = traceback.StackSummary.extract(frames(coroutine), lookup_lines=False).format()
    return "Coroutine at its cancellation (most recent call last):\n" + "".join(lines)
