"""Celery on Redis, without results."""

import os
import threading
import warnings

import celery

from job import Job, exit_after_input, now_us, send_on_threads


def handler(job: Job) -> None:
    # The main process could not read a list in the pool's processes.
    os.write(1, f"{job['number']} {now_us() - job['sent_us']}\n".encode())


def task(address: str, concurrency: int) -> celery.Task:
    app = celery.Celery(broker=f"redis://{address}")
    app.conf.update(
        broker_pool_limit=concurrency,
        task_acks_late=True,
        task_ignore_result=True,
        worker_disable_rate_limits=True,
        worker_enable_remote_control=False,
        worker_prefetch_multiplier=max(4, 128 // concurrency),
    )
    return app.task(handler, lazy=False)


def send(address: str, concurrency: int) -> None:
    send_on_threads(task(address, concurrency).delay, concurrency)


def work(address: str, concurrency: int) -> None:
    warnings.filterwarnings("ignore", "(?s).*superuser privileges")
    threading.Thread(target=exit_after_input, daemon=True).start()
    # A hundred processes would need much more CPU time for each job.
    pool = {1: "solo", 10: "prefork", 100: "threads"}[concurrency]
    options = [f"--pool={pool}", f"--concurrency={concurrency}", "--loglevel=ERROR"]
    options += ["--without-gossip", "--without-mingle", "--without-heartbeat"]
    task(address, concurrency).app.worker_main(["--quiet", "worker", *options])
