"""The SDK's blocking Fila client, without named jobs."""

from tanda import fila

from job import QUEUE, Job, exit_after_input, handle, send_on_threads


def message(job: Job) -> fila.Message:
    return fila.Message.json(QUEUE, job, fairness_key=job["tenant"], idempotency_key=job["number"])


def send(address: str, concurrency: int) -> None:
    with fila.Client(address) as client:
        send_on_threads(lambda job: client.producer.send(message(job)), concurrency)


def work(address: str, concurrency: int) -> None:
    def handler(delivery: fila.Delivery) -> None:
        handle(delivery.json())

    with fila.Client(address) as client:
        client.consumer.work(QUEUE, handler, concurrency=concurrency, timeout=60)
        exit_after_input()
