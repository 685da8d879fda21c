"""Stores two tenants' jobs, and runs them until it is killed: `workers.py CLIENT PORT SECONDS`.

Either tenant's jobs could occupy all workers for SECONDS. Each job appends its tenant and its start
time to LOG in the working directory.
"""

import sys
import threading
import time
from collections.abc import Callable

import pika
from celery import Celery
from tanda import fila

WORKERS = 8
JOB_S = {"slow": 0.4, "fast": 0.01}
QUEUE = "jobs"
HEADER = "tenant"
LOG = "jobs.log"


def job(tenant: str) -> None:
    with open(LOG, "a") as log:
        log.write(f"{tenant} {time.monotonic()}\n")
    time.sleep(JOB_S[tenant])


def with_pika(port: int, tenants: list[str], prefetch: int) -> None:
    address = pika.ConnectionParameters("127.0.0.1", port)
    with pika.BlockingConnection(address) as connection:
        publisher = connection.channel()
        publisher.queue_declare(QUEUE, durable=True)
        for tenant in tenants:
            properties = pika.BasicProperties(delivery_mode=2, headers={HEADER: tenant})
            publisher.basic_publish("", QUEUE, tenant, properties)

    def work() -> None:
        channel = pika.BlockingConnection(address).channel()
        channel.basic_qos(prefetch_count=prefetch)
        for method, _, body in channel.consume(QUEUE):
            job(body.decode())
            channel.basic_ack(method.delivery_tag)

    for _ in range(WORKERS):
        threading.Thread(target=work).start()


def with_celery(port: int, tenants: list[str], prefetch: int) -> None:
    app = Celery(broker=f"amqp://guest:guest@127.0.0.1:{port}//")
    app.conf.update(task_default_queue=QUEUE, task_acks_late=True)
    app.conf.worker_prefetch_multiplier = prefetch
    task = app.task(job)
    for tenant in tenants:
        task.apply_async([tenant], headers={HEADER: tenant})
    app.worker_main(["--quiet", "worker", f"--concurrency={WORKERS}", "--without-mingle"])


def with_sdk(port: int, tenants: list[str], _prefetch: int) -> None:
    with fila.Client(f"127.0.0.1:{port}") as client:
        client.admin.create_queue(QUEUE)
        messages = (fila.Message(QUEUE, it, headers={HEADER: it}) for it in tenants)
        for confirm in [client.producer.submit(it) for it in messages]:
            confirm.result()
        client.consumer.work(QUEUE, lambda it: job(it.text()), concurrency=WORKERS).wait()


# Each client with its prefetch per worker. Celery's default is 4.
CLIENTS: dict[str, tuple[Callable[[int, list[str], int], None], int]] = {
    "pika": (with_pika, 1),
    "pika-10": (with_pika, 10),
    "pika-250": (with_pika, 250),
    "celery": (with_celery, 1),
    "celery-4": (with_celery, 4),
    "sdk": (with_sdk, 1),
}

if __name__ == "__main__":
    name, port, seconds = sys.argv[1:]
    counts = {it: int(WORKERS * float(seconds) / job_s) for it, job_s in JOB_S.items()}
    start, prefetch = CLIENTS[name]
    start(int(port), [it for it, count in counts.items() for _ in range(count)], prefetch)
