"""Job batches on three nodes whose leaders fail."""

import random
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Event

import pika
import pytest
import tanda
from pika.adapters.blocking_connection import BlockingChannel
from pika.adapters.utils.connection_workflow import AMQPConnectorException
from pika.exceptions import AMQPError

from checks import HOUR_MS, until
from client import Json
from clients import FullBroker
from cluster import Cluster

BATCHES = 200
OUTCOMES = ("completed", "failed", "removed")
CONNECTION_ERRORS = (OSError, HTTPException, AMQPError, AMQPConnectorException)


def jobs_of(number: int) -> list[str]:
    """A job's body says how it ends. A held job is delayed until it or its batch is cancelled."""
    held = ["hold"] * (number % 5 == 0)
    return ["ack"] * (1 + number % 4) + ["expire", "reject"][: number % 3] + held


def counts_of(number: int) -> list[int]:
    count = jobs_of(number).count
    return [count("ack"), count("expire") + count("reject"), count("hold")]


def is_cancelled(number: int) -> bool:
    return number % 10 == 0


class Application:
    """Uses any node, and repeats whatever a fault interrupts."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.stopping = Event()
        self.idle_channels: SimpleQueue[BlockingChannel] = SimpleQueue()

    def call(self, method: str, path: str, body: object = None, done: int = 200) -> Json:
        def attempt() -> list[Json]:
            with suppress(*CONNECTION_ERRORS):
                status, answer = random.choice(self.cluster.nodes).http(method, path, body)
                assert status < 300 or status in (done, 503), (path, answer)
                if status != 503:
                    return [answer]
            return []

        return until(attempt, f"{method} {path} succeeds")[0]

    @contextmanager
    def channel(self) -> Iterator[BlockingChannel]:
        """Reuses a channel unless it has failed."""
        try:
            channel = self.idle_channels.get_nowait()
        except Empty:
            port = random.choice(self.cluster.nodes).ports["amqp"]
            address = pika.ConnectionParameters("127.0.0.1", port)
            channel = pika.BlockingConnection(address).channel()
            channel.confirm_delivery()
        yield channel
        self.idle_channels.put(channel)

    def upload(self, number: int) -> None:
        key = f"tenant-{number % 7}"
        until(lambda: self.send(number, key), f"the jobs of batch {number} are confirmed")
        batch = f"queues/pages/batches/{number}"
        self.call("POST", f"{batch}/close?fairness_key={key}", {"then": {"queue": "assemble"}})
        if is_cancelled(number):
            self.call("POST", f"{batch}/cancel?fairness_key={key}")
        elif "hold" in jobs_of(number):
            job = f"{number}-{jobs_of(number).index('hold')}"
            query = f"by=idempotency_key&fairness_key={key}"
            self.call("DELETE", f"queues/pages/messages/{job}?{query}", done=404)

    def send(self, number: int, key: str) -> bool:
        with suppress(*CONNECTION_ERRORS), self.channel() as channel:
            for index, job in enumerate(jobs_of(number)):
                headers = {
                    "upload": number,
                    "x-fairness-key": key,
                    "x-idempotency-key": f"{number}-{index}",
                    "x-delay": HOUR_MS if job == "hold" else 0,
                }
                ttl = "5" if job == "expire" else None
                properties = pika.BasicProperties(delivery_mode=2, headers=headers, expiration=ttl)
                channel.basic_publish("", "pages", job, properties)
            return True
        return False

    def work(self) -> None:
        while not self.stopping.is_set():
            with suppress(*CONNECTION_ERRORS), self.channel() as channel:
                for method, _, job in channel.consume("pages", inactivity_timeout=0.1):
                    if self.stopping.is_set():
                        return
                    if job == b"ack":
                        channel.basic_ack(method.delivery_tag)
                    elif job:
                        channel.basic_reject(method.delivery_tag, requeue=job == b"expire")

    def groups(self) -> list[int]:
        placed = {it["name"]: it["group"] for it in self.call("GET", "cluster/queues")["queues"]}
        return [placed["pages"], placed["assemble"]]

    def move_pages(self) -> None:
        """Moves the queue to the group that has neither queue."""
        used = self.groups()

        def has_moved() -> bool:
            free = next(it for it in self.call("GET", "cluster")["groups"] if it["id"] not in used)
            if free["leader"]:
                self.call("PUT", f"cluster/queues/%2F/pages/leader/{free['leader']}", done=409)
            return self.groups()[0] not in used

        until(has_moved, "the queue has moved")

    def ended_batches(self) -> list[Json]:
        """Empty while a job or a final job is on its way."""
        batches = self.call("GET", "queues/pages/batches?limit=1000")["batches"]
        states = {(it["pending"], it["final_job"]["state"]) for it in batches}
        return batches if states <= {(0, "stored"), (0, "dropped")} else []


def test_each_final_job_is_stored_once_with_exact_counts(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path)
        stack.callback(cluster.remove)
        cluster.form()
        app = Application(cluster)
        settings = {"queue-type": "classic", "batch-header": "upload"}
        app.call("POST", "queues/pages/settings", settings, done=409)
        app.call("POST", "queues/assemble/settings", {}, done=409)
        pool = stack.enter_context(ThreadPoolExecutor(4))
        stack.callback(pool.shutdown, cancel_futures=True)
        stack.callback(app.stopping.set)
        worker = pool.submit(app.work)

        # `None` is the move. The others lose their leader.
        faults = [None, "pages", "assemble", "pages", "assemble", "pages"]
        for index, queue in enumerate(faults):
            assert len(set(app.groups())) == 2
            fault: Callable[[], None] = cluster.leader(queue).kill if queue else app.move_pages
            uploads = [pool.submit(app.upload, it) for it in range(index, BATCHES, len(faults))]
            uploads[len(uploads) // 3].result()
            fault()
            for upload in uploads:
                upload.result()
            cluster.repair()

        batches = until(app.ended_batches, "all batches have ended")
        assert not worker.done(), worker.exception()
        assert sorted(int(it["name"]) for it in batches) == list(range(BATCHES))
        for batch in batches:
            number = int(batch["name"])
            assert batch["state"] == ("cancelled" if is_cancelled(number) else "finished")
            assert batch["total"] == len(jobs_of(number))
            assert is_cancelled(number) or [batch[it] for it in OUTCOMES] == counts_of(number)
        page = app.call("GET", "queues/assemble/messages?limit=1000")
        assert page["next_cursor"] is None
        stored = [
            (int(headers["x-batch"]), [int(headers[f"x-batch-{it}"]) for it in OUTCOMES])
            for headers in (it["headers"] for it in page["messages"])
        ]
        expected = [(it, counts_of(it)) for it in range(BATCHES) if not is_cancelled(it)]
        assert sorted(stored) == expected


def test_a_follower_forwards_a_cancellation_and_a_failed_batch_survives_its_leader(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Otherwise a renewal would find the cancellation.
    monkeypatch.setattr("tanda.fila._job.Job._renewal_delay", lambda _: 600)
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, node=FullBroker)
        stack.callback(cluster.remove)
        cluster.form()
        app = Application(cluster)
        settings = {"batch-header": "tanda-batch", "visibility-timeout": HOUR_MS}
        app.call("POST", "queues/pages/settings", settings, done=409)
        leader = cluster.leader("pages")
        follower = next(it for it in cluster.nodes if it is not leader)
        url = f"http://127.0.0.1:{follower.ports['http']}"
        jobs = stack.enter_context(tanda.Jobs(url))
        running, is_repaired, assembled = [], Event(), []

        @jobs.define("page", queue="pages", attempts=1)
        def page(job, upload: str):
            running.append(job.delivery)
            if upload == "cancelled":
                job.delivery.cancelled.wait()
            assert is_repaired.is_set()

        @jobs.define("assemble", queue="documents")
        def assemble(job):
            assembled.append(job.batch.name)

        for name in "cancelled", "failed":
            jobs.send_batch(name, [page.message(name)], then=assemble.message())
        with jobs.start(grace=0):
            until(lambda: len(running) == 2, "both jobs have started")
            assert jobs.batch(page, "cancelled", tenant="").cancel()
            until(lambda: any(it.cancel_cause for it in running), "the handler is cancelled")
            failed = jobs.batch(page, "failed", tenant="")
            until(lambda: failed.counts().state == "failed", "the batch has failed")
            leader.kill()
            cluster.repair()
            is_repaired.set()
            assert app.call("GET", "queues/pages/batches/failed")["state"] == "failed"
            follower.tanda("redrive", "pages")
            assert until(lambda: assembled, "the final job has run") == ["failed"]
