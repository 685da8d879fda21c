"""Dramatiq on Redis, in one process."""

import dramatiq
from dramatiq.brokers.redis import RedisBroker

from job import exit_after_input, handle, send_on_threads


def actor(address: str) -> dramatiq.Actor:
    return dramatiq.actor(handle, broker=RedisBroker(url=f"redis://{address}?max_connections=200"))


def send(address: str, concurrency: int) -> None:
    send_on_threads(actor(address).send, concurrency)


def work(address: str, concurrency: int) -> None:
    broker = actor(address).broker
    broker.emit_after("process_boot")
    worker = dramatiq.Worker(broker, worker_threads=concurrency, worker_timeout=100)
    # The consumer sleeps whenever its prefetch is full, so the default would starve a few threads.
    worker.queue_prefetch = max(worker.queue_prefetch, 128)
    worker.start()
    exit_after_input()
