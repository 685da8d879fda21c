"""Starts and ends a worker process, together with the programs that its handlers start."""

import os
import pickle
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack, suppress
from typing import IO

from .application import Load
from .messages import Receiver, Report, Stop, send
from .options import Options
from .stacks import DUMP_AND_EXIT

# The application may have changed `sys.path`, which the new interpreter needs for any import.
_WORKER = (
    "import pickle, sys; sys.path[:], sys.argv[:] = pickle.load(sys.stdin.buffer); "
    f"from {__package__}.worker_process import main; main(*pickle.load(sys.stdin.buffer))"
)
# A guard kills its process group once its input ends. systemd sends SIGTERM to every process.
_SHELL_GUARD = "trap '' HUP INT TERM; read _; kill -s KILL 0"
_PYTHON_GUARD = (
    "import os, signal\n"
    "for it in signal.SIGHUP, signal.SIGINT, signal.SIGTERM: signal.signal(it, signal.SIG_IGN)\n"
    "os.read(0, 1); os.kill(0, signal.SIGKILL)"
)


class Process:
    """A new interpreter, in the process group of a guard.

    The worker cannot watch for the supervisor's death itself, because a handler may hold the GIL.
    """

    def __init__(self, load: Load, options: Options) -> None:
        with ExitStack() as cleanup, ExitStack() as workers_ends:
            guard = subprocess.Popen(_guard_command(), stdin=subprocess.PIPE, process_group=0)
            self._group = cleanup.enter_context(guard).pid
            reports, workers_reports = os.pipe()
            cleanup.callback(os.close, reports)
            workers_ends.callback(os.close, workers_reports)
            workers_orders, self._orders = os.pipe()
            cleanup.callback(os.close, self._orders)
            workers_ends.callback(os.close, workers_orders)
            self._dump = cleanup.enter_context(_dump_file())
            files = workers_orders, workers_reports, self._dump.fileno()
            self._worker = subprocess.Popen(
                [sys.executable, *_interpreter_flags(), "-c", _WORKER],
                stdin=subprocess.PIPE,
                pass_fds=files,
                process_group=self._group,
            )
            self._cleanup = cleanup.pop_all()
        self.pid = self._worker.pid
        self.reports: Receiver[Report] = Receiver(reports)
        assert self._worker.stdin
        with suppress(BrokenPipeError), self._worker.stdin as stdin:  # `poll` reports a death.
            pickle.dump((sys.path, sys.argv), stdin)
            pickle.dump((load, options, *files), stdin)

    def poll(self) -> int | None:
        """Return the exit status, or the negated signal, once the worker has ended."""
        return self._worker.poll()

    def is_stopped(self) -> bool:
        with suppress(ChildProcessError):
            return bool(os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WNOHANG | os.WNOWAIT))
        return False

    def send(self, order: Stop) -> None:
        send(self._orders, order)

    def terminate(self) -> None:
        self._worker.terminate()

    def dump_and_exit(self) -> None:
        """The process writes the stacks of its threads, and dies."""
        self._worker.send_signal(DUMP_AND_EXIT)

    def read_dump(self) -> str:
        self._dump.seek(0)
        return self._dump.read().decode("ascii")

    def kill(self) -> None:
        self._worker.kill()  # A handler may have moved it to another group.
        # The group's number stays reserved until `close` has waited for the guard.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._group, signal.SIGKILL)

    def close(self) -> None:
        self.kill()
        self._worker.wait()
        self._cleanup.close()


def _dump_file() -> IO[bytes]:
    """A container may have no writable directory."""
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create("tanda-stacks"), "r+b")
    return tempfile.TemporaryFile()


def _guard_command() -> list[str]:
    """A shell needs a tenth of Python's memory, but some container images have none."""
    if shell := shutil.which("sh"):
        return [shell, "-c", _SHELL_GUARD]
    return [sys.executable, "-I", "-S", "-c", _PYTHON_GUARD]


def _interpreter_flags() -> list[str]:
    """Return options such as `-O` and `-X`, with the function that `multiprocessing` uses."""
    flags: list[str] = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
    is_unbuffered = getattr(sys.__stdout__, "write_through", False)
    # With -P, a file such as `pickle.py` in the current directory cannot break the start.
    return [*flags, "-P", *(["-u"] if is_unbuffered else [])]
