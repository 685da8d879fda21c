"""The programs of all SDKs, and the thread that sends their jobs and ends their handlers."""

import itertools
import random
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from history import History, Job
from programs import DEFINITIONS, Sender, Worker, kill_driver, now, start_driver
from servers import PATIENCE_S, Servers
from suite.jobs import url_of

TICK_S = 0.01
# The sends of an outage of up to this length follow it.
CATCH_UP_S = 20
BURST = 3
UNIQUE_KEYS = 8
SHARES = {"plain": 40, "tracked": 10, "unique": 20, "once": 30}
# The longest jobs need a renewal of their lease.
DURATIONS_S = {0: 5000, 0.05: 4800, 2: 150, 8: 45, 35: 5}


class Load:
    def __init__(self, rate: int, seed: int, history: History) -> None:
        self.senders: list[Sender] = []
        self.workers: list[Worker] = []
        self._is_draining = False
        self._rate = rate
        self._random = random.Random(seed)
        self._history = history
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self, sdks: Sequence[str], servers: Servers, cleanup: ExitStack) -> None:
        """Each node gets a sender and a worker of each SDK, and so does the proxy."""
        ports = servers.ports
        urls = {f"node{n}": url_of(*ports[n:], *ports[:n]) for n in range(len(ports))}
        urls["proxy"] = url_of(servers.proxy_port)
        concurrency = max(6, self._rate // len(sdks) // len(urls))
        for sdk in sdks:
            driver = start_driver(sdk, f"{sdk}/senders")
            cleanup.callback(kill_driver, driver)
            for route, url in urls.items():
                self.senders.append(Sender(f"{sdk}/sender-{route}", driver, url))
                worker = Worker(f"{sdk}/worker-{route}", sdk, url, concurrency, self._history)
                self.workers.append(worker)
                worker.start()
                cleanup.callback(worker.kill)
        self._thread.start()
        cleanup.callback(self._thread.join)
        cleanup.callback(self._stopped.set)

    def return_to(self, node: int, servers: Servers) -> None:
        """Clients stay where a failover took them, so a node would have none at its next fault."""
        served = servers.subscribed_queues(node)
        programs: list[Sender | Worker] = [*self.senders]
        programs += [it for it in self.workers if it.queue not in served]
        with ThreadPoolExecutor(len(programs)) as pool:
            own = [it for it in programs if it.name.endswith(f"-node{node}")]
            list(pool.map(lambda it: it.reconnect(), own))

    def burst(self) -> None:
        """Puts sends in flight, of which a low rate alone would have few."""
        for sender in self.senders * BURST:
            self._send(sender)

    def stop_sending(self) -> None:
        """Also ends the long jobs."""
        with self._lock:
            self._is_draining = True

    def laggards(self, since: float) -> list[str]:
        """The programs that have not yet sent or started a job that is newer than `since`."""
        assert self._thread.is_alive(), "the thread that sends the jobs has failed"
        for worker in self.workers:
            worker.assert_alive()
        programs: list[Sender | Worker] = [*self.senders, *self.workers]
        return [it.name for it in programs if it.progress <= since]

    def wait_for_progress(self) -> None:
        since = now()
        while laggards := self.laggards(since):
            assert now() < since + PATIENCE_S, f"no progress for {PATIENCE_S} s: {laggards}"
            time.sleep(5 * TICK_S)

    def _run(self) -> None:
        senders = itertools.cycle(self.senders)
        due = now()
        while not self._stopped.wait(TICK_S):
            for worker in self.workers:
                worker.finish_due(self._is_draining)
            due = max(due, now() - CATCH_UP_S)
            while due < now() and any(
                map(self._send, itertools.islice(senders, len(self.senders)))
            ):
                due += 1 / self._rate

    def _send(self, sender: Sender) -> bool:
        with self._lock:
            if self._is_draining or not sender.has_room():
                return False
            job = self._draw(sender)
            self._history.jobs.append(job)
            sender.send(job)
            return True

    def _draw(self, sender: Sender) -> Job:
        choices = self._random.choices
        [name] = choices(list(SHARES), list(SHARES.values()))
        job = Job(len(self._history.jobs), sender.queue, name, sender.name, now())
        job.attempts_max = DEFINITIONS[name].get("attempts")
        [job.failures] = choices([0, 1, 2], [85, 10, 5])
        [job.duration_s] = choices(list(DURATIONS_S), list(DURATIONS_S.values()))
        if name == "unique":
            # The keys change, because only the last job of a key must run.
            job.unique_key = f"{int(job.sent) // 5}-{self._random.randrange(UNIQUE_KEYS)}"
        return job
