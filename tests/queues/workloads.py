"""Faulty and healthy queues with their publishers and workers, for a threshold of one second."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import dataclass, field

import requests
from tanda import fila

from amaquet import Amaquet
from broker import Broker
from checks import HOUR_MS
from client import Json

# All queues must be in their expected states at once, which takes long on a busy machine.
TIMEOUT_S = 120
DAY_MS = 24 * HOUR_MS


async def quick(_: fila.AsyncDelivery) -> None:
    pass


def takes(seconds: float) -> Callable[[fila.AsyncDelivery], Awaitable[None]]:
    return lambda _: asyncio.sleep(seconds)


async def acme_hangs(job: fila.AsyncDelivery) -> None:
    await asyncio.sleep(3600 if job.fairness_key == "acme" else 0)


async def acme_fails(job: fila.AsyncDelivery) -> None:
    if job.fairness_key == "acme":
        await job.nack("boom")


async def requeues(job: fila.AsyncDelivery) -> None:
    await asyncio.sleep(0.05)
    await job.requeue()


@dataclass
class Workload:
    code: str | None
    settings: Json
    handler: Callable[[fila.AsyncDelivery], Awaitable[object]] | None
    stored: int = 0  # Messages of the tenant acme at the start.
    rate: int = 0  # Messages of the tenant beta in each tick.
    first: list[Json] = field(default_factory=list)  # The options of messages before those.
    pause: Json | None = None
    listed_as: str | None = None
    tick_key: str | None = "beta"  # Without a fairness key, only a header names the tenant.
    has_failed: bool = False  # The stored messages fail together, before the worker starts.


SHORT = {"queue-type": "classic", "max-length": 5}
ENDLESS = {"max-attempts": -1, "retry-initial-ms": 200, "retry-max-ms": 200}
BACKOFF = {"retry-initial-ms": HOUR_MS, "retry-max-ms": HOUR_MS}
DAILY = {"throttles": [{"name": "daily", "max_deliveries": 1, "window_ms": DAY_MS}]}
FORWARDS = {"dead-letter-exchange": "", "dead-letter-routing-key": "steady"}
URGENT = [{"fairness_key": "beta", "priority": 1}] * 2000

FAULTY = {
    # Failures that spread over a threshold would be `retrying`, however long their backoff is.
    "all-failed": Workload("backoff", BACKOFF, acme_fails, stored=3, has_failed=True),
    "abandoned": Workload("no_consumer", {}, None, stored=1),
    "hung": Workload("consumer_not_acking", {}, acme_hangs, stored=9),
    "paused": Workload("paused", {}, quick, stored=1, pause={}),
    "loop": Workload("retrying", {}, requeues, stored=1),
    "own-delay": Workload("retrying", ENDLESS, lambda it: it.nack("no", retry_after=0.3), stored=5),
    "poison": Workload("poison_message", {"ordering": "queue", **BACKOFF}, acme_fails, stored=3),
    "dead": Workload("dead_letters", {"max-attempts": 1}, acme_fails, 1, listed_as="dead.dlq"),
    "grows": Workload("growing", {}, takes(0.4), rate=10),
    "blocked": Workload("consumer_not_acking", {"max-in-flight-per-key": 1}, acme_hangs, 9, 1),
    "expires": Workload(
        "dropping", {"queue-type": "classic", "message-ttl": 500}, takes(0.4), 0, 3
    ),
    "overflows": Workload("dropping", SHORT, takes(0.4), rate=9),
    "refuses": Workload("refusing", {**SHORT, "overflow": "reject-publish"}, takes(0.4), rate=9),
    "script": Workload("refusing", {"on-enqueue": "function on_enqueue() x() end"}, quick, rate=1),
    "tenant-fails": Workload("failing_tenant", ENDLESS, acme_fails, stored=2, rate=1),
    "starved": Workload(
        "starved_tenant", {"priority-header": "tanda-priority"}, takes(0.4), stored=9, first=URGENT
    ),
    "throttled": Workload("wait_exceeded", {**DAILY, "max-wait": 2000}, quick, stored=9),
    "behind": Workload(
        "wait_exceeded", {"ordering": "queue", "max-wait": 2000}, quick, 2, first=[{"delay": 9999}]
    ),
    "endless": Workload("endless_postponement", {}, lambda it: it.postpone(0.3), stored=1),
    "undated": Workload("refusing", {"due-header": "tenant"}, quick, rate=1),
    "reminders": Workload(
        "dead_letters",
        {"max-length": 1, "overflow": "drop-head"},
        quick,
        first=[{"delay": 9999}] * 2,
        listed_as="reminders.dlq",
    ),
    "misspelled": Workload(
        "unmatched_key", {"fairness-key": "tennant"}, quick, rate=1, tick_key=None
    ),
}

HEALTHY = {
    "steady": Workload(None, {}, quick, rate=1),
    "long-jobs": Workload(None, {}, takes(2.5), stored=300),
    "export": Workload(None, {}, takes(9), first=[{"delay": 10 * it} for it in range(30)]),
    "timed-pause": Workload(None, {}, quick, rate=10, pause={"duration_ms": HOUR_MS}),
    "postponed": Workload(None, {"message-ttl": HOUR_MS}, lambda it: it.postpone(0.3), stored=5),
    "delay": Workload(None, {"queue-type": "classic", "message-ttl": 2000, **FORWARDS}, None, 0, 1),
    "scheduled": Workload(None, {}, quick, first=[{"delay": 9999}] * 9),
    "debounced": Workload(None, {"ordering-key": "fairness-key", "debounce": 500}, quick, rate=1),
    "latest-only": Workload(None, {**SHORT, "expect-drops": True}, takes(0.4), rate=9),
}


class Workloads:
    def __init__(self, broker: Broker, queues: dict[str, Workload]) -> None:
        self.broker, self.queues = broker, queues
        self.client = fila.AsyncClient(f"127.0.0.1:{broker.ports['fila']}")
        self.repaired: set[str] = set()  # The queues whose jobs now succeed.
        self.started: set[tuple[str, str]] = set()  # Queues and fairness keys.

    async def run(self, test: Callable[[Workloads], Awaitable[None]]) -> None:
        async with self.client:
            for name, it in self.queues.items():
                await self._start(name, it)
            await test(self)

    async def run_until(self, condition: Callable[[dict[str, str], int], bool]) -> dict[str, Json]:
        """Publishes until the codes and the time of the list satisfy `condition`."""
        deadline = time.monotonic() + TIMEOUT_S
        tick = [
            fila.Message(name, "x", headers={"tenant": "beta"}, fairness_key=it.tick_key)
            for name, it in self.queues.items()
            for _ in range(it.rate)
        ]
        while True:
            await self.client.producer.send_batch(tick)
            report = await asyncio.to_thread(self.broker.api, "GET", "attention")
            codes = {it["queue"]: it["code"] for it in report["items"]}
            if condition(codes, report["sampled_at_ms"] or 0):
                return {it["queue"]: it for it in report["items"]}
            assert time.monotonic() < deadline, codes
            await asyncio.sleep(0.1)

    async def _start(self, name: str, it: Workload) -> None:
        async def handle(job: fila.AsyncDelivery) -> None:
            self.started.add((name, job.fairness_key))
            if name not in self.repaired:
                await it.handler(job)

        self.broker.api("POST", f"queues/{name}/settings", it.settings)
        if it.pause is not None:
            url = f"http://127.0.0.1:{self.broker.ports['http']}/api/queues/%2F/{name}/pause"
            response = await asyncio.to_thread(requests.put, url, json=it.pause, timeout=TIMEOUT_S)
            response.raise_for_status()
        options = it.first + [{"fairness_key": "acme"}] * it.stored
        if options:
            await self.client.producer.send_batch([fila.Message(name, "x", **o) for o in options])
        if it.has_failed:
            await asyncio.to_thread(self._fail_in_one_request, name, it.stored)
        if it.handler:
            await self.client.consumer.work(name, handle, concurrency=2, grace=0.01)

    def _fail_in_one_request(self, name: str, count: int) -> None:
        with closing(Amaquet(self.broker.ports["amaquet"], greet=False)) as client:
            ids = [it["id"] for it in client.call("queue.pop", queue=name, max=count)["messages"]]
            assert len(ids) == count
            client.call("queue.nack", queue=name, ids=ids, error="boom")
