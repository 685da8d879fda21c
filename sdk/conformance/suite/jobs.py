"""A driver's named jobs."""

from itertools import pairwise
from typing import Any

from .broker import API_KEY, Broker
from .checks import LONG_MS, Json, until
from .driver import Driver, Reply


def url_of(*servers: Broker | int) -> str:
    ports = (it.ports["http"] if isinstance(it, Broker) else it for it in servers)
    return "http://" + ",".join(f"127.0.0.1:{port}" for port in ports)


class Jobs:
    def __init__(self, driver: Driver, url: str, **options: Any) -> None:
        self.driver, self.handle = driver, driver.handle("j")
        self.queues: dict[str, str] = {}
        self.call("open", url=url, **({"api_key": API_KEY} | options)).ok()

    def call(self, op: str, **arguments: Any) -> Reply:
        return self.driver.call(f"jobs.{op}", jobs=self.handle, **arguments)

    def define(self, name: str, queue: str, **options: Any) -> None:
        self.call("define", name=name, queue=queue, **options).ok()
        self.queues[name] = queue

    def try_send(self, name: str, text: str = "x", **options: Any) -> Reply:
        return self.call("send", name=name, **({"args": {"text": text}} | options))

    def send(self, name: str, text: str = "x", **options: Any) -> Json:
        return self.try_send(name, text, **options).ok()

    def track(self, name: str, text: str = "x", **options: Any) -> str:
        return str(self.send(name, text, track=True, **options)["handle"])

    def inspect(self, handle: str) -> Json:
        return self.call("inspect", handle=handle).ok()

    def result(self, handle: str, timeout_ms: int = LONG_MS, **options: Any) -> Reply:
        return self.call("result", handle=handle, timeout_ms=timeout_ms, **options)

    def cancel(self, handle: str, **flags: bool) -> bool:
        return bool(self.call("cancel", handle=handle, **flags).ok().get("cancelled"))

    def watch(self, handle: str) -> Watch:
        return Watch(self, handle)

    def state(self, handle: str) -> str:
        return str(self.call("status", handle=handle).ok()["state"])

    def wait_for(self, handle: str, state: str) -> None:
        until(lambda: self.state(handle) == state, f"the job is {state}")

    def start(self, *names: str, **options: Any) -> JobWorker:
        worker = JobWorker(self.driver, self.driver.handle("w"), {self.queues[it] for it in names})
        worker.starting = self.call(
            "start", worker=worker.handle, names=names, **{"concurrency": 1} | options
        )
        return worker

    def close(self) -> Reply:
        return self.call("close")


class Watch:
    def __init__(self, jobs: Jobs, handle: str) -> None:
        self._driver, self._name = jobs.driver, jobs.driver.handle("watch")
        self.reply = jobs.call("watch", handle=handle, watch=self._name)

    def reports(self) -> list[Json]:
        return [it["report"] for it in self._driver.select("report", watch=self._name)]

    def wait_for(self, **fields: Any) -> None:
        """Waits until the latest report has these values."""

        def matches() -> bool:
            return any(fields.items() <= it.items() for it in self.reports()[-1:])

        until(matches, f"the watch reports {fields}")

    def end(self) -> Json:
        """Waits for the end of the watch, and returns its last report."""
        self.reply.ok()
        reports = self.reports()
        assert all(a != b for a, b in pairwise(reports)), f"a report is repeated: {reports}"
        return reports[-1]


class JobWorker:
    starting: Reply

    def __init__(self, driver: Driver, handle: str, queues: set[str]) -> None:
        self.driver, self.handle = driver, handle
        self._queues = queues
        self._taken = 0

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

    def progress(self, run: Json, **value: Any) -> Reply:
        return self.driver.call("jobs.progress", run=run["run"], value=value)

    def part_results(self, run: Json, name: str) -> Reply:
        return self.driver.call("jobs.part_results", run=run["run"], name=name)

    def assert_done(self, broker: Broker) -> None:
        """Asserts that no job is left to run."""
        for queue in self._queues:
            broker.wait_for(queue, depth=0, delayed=0, in_flight=0)
        assert self.runs()[self._taken :] == []

    def failure(self) -> str:
        def find() -> Json | None:
            reply = self.starting.outcome() if self.starting.future.done() else {}
            events = self.driver.select("failed", worker=self.handle)
            return reply.get("error") or next(iter(events), None)

        return str(until(find, "the worker fails")["message"])

    def stop(self) -> None:
        self.driver.call("jobs.stop", worker=self.handle).ok()
