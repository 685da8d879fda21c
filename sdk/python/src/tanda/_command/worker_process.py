"""The program of a worker process."""

import asyncio
import fcntl
import os
import termios
from contextlib import suppress
from math import inf
from typing import Any

from .._errors import TandaError
from .._gevent import run_confined
from .._signals import StopSignals
from ..jobs import AsyncJobs, AsyncWorker
from .application import AnyJobs, Load
from .executor import track_threads
from .log import configure_output
from .messages import Alive, Failed, Receiver, Stop
from .options import Options
from .reporter import Reporter
from .stacks import dump_on_signal

_HEARTBEAT_INTERVAL = 0.5


def main(load: Load, options: Options, orders: int, reports: int, dump: int) -> None:
    for file in orders, reports, dump:
        os.set_inheritable(file, False)
    dump_on_signal(dump)
    # This process group is in the background, so a prompt on the terminal would stop all of it.
    with suppress(OSError), open("/dev/tty", "rb") as terminal:
        fcntl.ioctl(terminal, termios.TIOCNOTTY)
    jobs = load()
    configure_output()
    jobs._prepare_process()
    run_confined(_serve(jobs, options, orders, reports))


async def _serve(jobs: AnyJobs, options: Options, orders: int, reports: int) -> None:
    await _WorkerProcess(jobs, options, orders, reports).run()


class _WorkerProcess:
    """Its heartbeat stops if a handler holds the GIL, or blocks the loop of an `AsyncJobs`."""

    def __init__(self, jobs: AnyJobs, options: Options, orders: int, reports: int) -> None:
        self._jobs = jobs
        self._options = options
        self._loop = asyncio.get_running_loop()
        self._orders: Receiver[Stop] = Receiver(orders)
        self._reporter = Reporter(reports, options, self._retire)
        track_threads(self._loop)

    async def run(self) -> None:
        async with StopSignals(self._on_signal):
            options: dict[str, Any] = {**self._options.for_worker(), "_observer": self._reporter}
            self._worker = self._jobs.start(**options)
            self._loop.add_reader(self._orders.pipe, self._on_orders)
            stopped = asyncio.create_task(self._wait())
            while not stopped.done():
                self._reporter.send(Alive())
                await asyncio.wait([stopped], timeout=_HEARTBEAT_INTERVAL)
            stopped.result()

    def _on_signal(self, grace: float | None) -> None:
        self._stop("it has received a signal", self._options.grace if grace is None else grace)

    def _on_orders(self) -> None:
        for order in self._orders.receive():
            self._stop("the supervisor has stopped it", order.grace)

    def _stop(self, reason: str, grace: float) -> None:
        self._reporter.leave(reason, grace)
        self._worker.stop(grace)

    def _retire(self) -> None:
        """A limit cancels no job, because a long one might otherwise never finish."""
        self._loop.call_soon_threadsafe(lambda: self._worker.stop(inf))

    async def _wait(self) -> None:
        jobs, worker = self._jobs, self._worker
        try:
            if isinstance(worker, AsyncWorker):
                await worker.wait()
            else:
                await asyncio.to_thread(worker.wait)
        except TandaError as error:
            self._reporter.send(Failed(str(error)))
        self._reporter.leave("its worker has stopped")
        await (jobs.close() if isinstance(jobs, AsyncJobs) else asyncio.to_thread(jobs.close))
