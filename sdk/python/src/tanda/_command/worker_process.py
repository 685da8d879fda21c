"""The program of a worker process."""

import asyncio
import os
from math import inf
from typing import Any, cast

from .._errors import TandaError
from ..fila._run import _Group
from ..jobs import AsyncJobs, AsyncWorker
from .application import AnyJobs, Load
from .log import configure_log
from .messages import Alive, Failed, Receiver, Stop
from .options import Options
from .reporter import Reporter

_HEARTBEAT_INTERVAL = 0.5


def main(load: Load, options: Options, orders: int, reports: int) -> None:
    for pipe in orders, reports:
        os.set_inheritable(pipe, False)
    jobs = load()
    configure_log()
    asyncio.run(_serve(jobs, options, orders, reports))


async def _serve(jobs: AnyJobs, options: Options, orders: int, reports: int) -> None:
    await _WorkerProcess(jobs, options, orders, reports).run()


class _WorkerProcess:
    """Its heartbeat stops if a handler holds the GIL, or blocks the loop of an `AsyncJobs`."""

    def __init__(self, jobs: AnyJobs, options: Options, orders: int, reports: int) -> None:
        self._jobs = jobs
        self._grace = options.grace
        self._loop = asyncio.get_running_loop()
        self._orders: Receiver[Stop] = Receiver(orders)
        self._reporter = Reporter(reports, options, self._retire)
        arguments: dict[str, Any] = {**options.for_worker(), "_observer": self._reporter}
        self._worker = jobs.start(**arguments)

    async def run(self) -> None:
        group = _Group([cast(Any, self)], _WorkerProcess, None)
        with group.stopping_on_signals(self._loop.call_soon_threadsafe):
            self._loop.add_reader(self._orders.pipe, self._on_orders)
            stopped = asyncio.create_task(self._wait())
            while not stopped.done():
                self._reporter.send(Alive())
                await asyncio.wait([stopped], timeout=_HEARTBEAT_INTERVAL)
            stopped.result()

    def stop(self, grace: float | None = None) -> None:
        """Handle a signal."""
        self._reporter.leave("it has received a signal")
        self._worker.stop(self._grace if grace is None else grace)

    def _on_orders(self) -> None:
        for order in self._orders.receive():
            self._reporter.leave("the supervisor has stopped it")
            self._worker.stop(order.grace)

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
