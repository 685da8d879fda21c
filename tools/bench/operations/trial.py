"""One run of an operation through one interface: its clients, and what they cost."""

import re
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from threading import Event, Thread, local
from typing import Any

from deployment import Deployment
from suite.broker import binary
from suite.checks import Json
from suite.driver import Driver
from suite.jobs import Jobs

SDKS = ("python", "python-asyncio", "typescript", "go", "rust")
# The CLI's processes or the HTTP requests at a time.
PARALLEL = 8


class Trial(ExitStack):
    def __init__(self, deployment: Deployment, interface: str, size: int) -> None:
        super().__init__()
        self.deployment = deployment
        self.api = deployment.node.api
        self.interface = interface
        self.size = size
        self.queue = f"q{time.monotonic_ns()}"
        self.costs: dict[str, float] = {}
        self._client: subprocess.Popen[Any] | None = None
        self._thread = local()

    @contextmanager
    def timed(self) -> Iterator[None]:
        done = Event()
        Thread(target=self._sample_until, args=[done], daemon=True).start()
        start = self._clocks()
        try:
            yield
        finally:
            done.set()
        self.costs |= {name: (now - start[name]) * 1000 for name, now in self._clocks().items()}
        self._sample()

    def driver(self, sdk: str | None = None) -> Driver:
        """Starts the measured client, or with `sdk` one that is not measured."""
        driver = Driver(sdk or self.interface, on_log=lambda _: None)
        self.callback(driver.process.wait)
        self.callback(driver.process.kill)
        self._client = self._client if sdk else driver.process
        return driver

    def jobs(self, sdk: str | None = None) -> Jobs:
        return self.deployment.jobs(self.driver(sdk), self.queue)

    def http(self, path: str, method: str = "GET", body: Json | None = None) -> Any:
        if not hasattr(self._thread, "connection"):
            self._thread.connection = self.enter_context(closing(self.deployment.connection()))
        return self.api(path, method, body, self._thread.connection)

    def cli(self, *arguments: str, lines: int = 0) -> str:
        login = (
            [f"--ca={it.tls['ca']}", f"--api-key={it.api_key}"]
            if (it := self.deployment).tls
            else []
        )
        command = [binary(), f"--url={it.url}", *login, *arguments]
        pipe = subprocess.PIPE
        self._client = process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=pipe, text=True
        )
        self.callback(process.wait)
        self.callback(process.kill)
        output, errors = process.communicate('{"text":"x"}\n' * lines)
        assert process.returncode == 0, errors
        return output

    def each[T](self, call: Callable[[str], T], items: Iterable[str]) -> Iterator[T]:
        pool = ThreadPoolExecutor(PARALLEL)
        self.callback(pool.shutdown, wait=False, cancel_futures=True)
        return pool.map(call, items)

    def _clocks(self) -> dict[str, float]:
        brokers = sum(cpu_seconds(it.process) for it in self.deployment.nodes)
        clocks = {"wall": time.monotonic(), "broker": brokers}
        if self.interface == "cli":
            clocks["client"] = sum(getrusage(RUSAGE_CHILDREN)[:2])
        elif self.interface in SDKS:
            clocks["client"] = cpu_seconds(self._client) if self._client else 0
        return clocks

    def _sample_until(self, done: Event) -> None:
        while not done.wait(0.01):
            self._sample()

    def _sample(self) -> None:
        if self._client and self._client.returncode is None:
            with suppress(FileNotFoundError, ProcessLookupError):
                status = Path(f"/proc/{self._client.pid}/status").read_text()
                for name, value in re.findall(r"(VmHWM|Threads):\s+(\d+)", status):
                    number = int(value) / (1024 if name == "VmHWM" else 1)
                    self.costs[name] = max(self.costs.get(name, 0), number)


def cpu_seconds(process: subprocess.Popen[Any]) -> float:
    # This is the clock ID of `clock_getcpuclockid`. The times in /proc have steps of 10 ms.
    return time.clock_gettime(~process.pid << 3 | 2)
