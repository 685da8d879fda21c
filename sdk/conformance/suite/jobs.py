"""A driver's named jobs."""

from typing import Any

from .broker import API_KEY, Broker
from .checks import Json, until
from .driver import Driver, Reply


def url_of(*servers: Broker | int) -> str:
    ports = (it.ports["http"] if isinstance(it, Broker) else it for it in servers)
    return "http://" + ",".join(f"127.0.0.1:{port}" for port in ports)


class Jobs:
    def __init__(self, driver: Driver, url: str, **options: Any) -> None:
        self.driver, self.handle = driver, driver.handle("j")
        self.call("open", url=url, **({"api_key": API_KEY} | options)).ok()

    def call(self, op: str, **arguments: Any) -> Reply:
        return self.driver.call(f"jobs.{op}", jobs=self.handle, **arguments)

    def define(self, name: str, queue: str, **options: Any) -> None:
        self.call("define", name=name, queue=queue, **options).ok()

    def try_send(self, name: str, text: str = "x", **options: Any) -> Reply:
        return self.call("send", name=name, **({"args": {"text": text}} | options))

    def send(self, name: str, text: str = "x", **options: Any) -> Json:
        return self.try_send(name, text, **options).ok()

    def state(self, handle: str) -> str:
        return str(self.call("status", handle=handle).ok()["state"])

    def wait_for(self, handle: str, state: str) -> None:
        until(lambda: self.state(handle) == state, f"the job is {state}")

    def start(self, *names: str, **options: Any) -> JobWorker:
        return JobWorker(self, list(names), {"concurrency": 1} | options)


class JobWorker:
    def __init__(self, jobs: Jobs, names: list[str], options: Json) -> None:
        self.driver, self.handle = jobs.driver, jobs.driver.handle("w")
        self._taken = 0
        self.starting = jobs.call("start", worker=self.handle, names=names, **options)

    def runs(self) -> list[Json]:
        return self.driver.select("run", worker=self.handle)

    def next(self) -> Json:
        """Waits until the next handler starts."""
        run = until(lambda: self.runs()[self._taken :], "a handler starts")[0]
        self._taken += 1
        return run

    def finish(self, run: Json, **outcome: Any) -> Json:
        self.driver.call("jobs.finish", run=run["run"], **outcome).ok()
        return run

    def run(self, **outcome: Any) -> Json:
        return self.finish(self.next(), **outcome)

    def failure(self) -> str:
        def find() -> Json | None:
            reply = self.starting.outcome() if self.starting.future.done() else {}
            events = self.driver.select("failed", worker=self.handle)
            return reply.get("error") or next(iter(events), None)

        return str(until(find, "the worker fails")["message"])

    def stop(self) -> None:
        self.driver.call("jobs.stop", worker=self.handle).ok()
