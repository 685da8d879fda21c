"""The SDK's blocking jobs."""

import tanda

from job import QUEUE, Job, exit_after_input, handle, send_on_threads

jobs = tanda.Jobs()


@jobs.define("job", queue=QUEUE)
def run(_: tanda.Job, number: int, tenant: str, sent_us: int, padding: str) -> None:
    handle(Job(number=number, tenant=tenant, sent_us=sent_us, padding=padding))


def send(_address: str, concurrency: int) -> None:
    def send_one(job: Job) -> None:
        run.options(tenant=job["tenant"], idempotency_key=job["number"]).send(**job)

    with jobs:
        send_on_threads(send_one, concurrency)


def work(_address: str, concurrency: int) -> None:
    with jobs.start(concurrency=concurrency, timeout=60):
        exit_after_input()
