"""The code of docs/guides/batches.md."""

from threading import Event

import tanda

jobs = tanda.Jobs()
assembled = Event()


@jobs.define("convert", queue="pages")
def convert(job: tanda.Job, page: int) -> None:
    pass


@jobs.define("assemble", queue="documents")
def assemble(job: tanda.Job, upload: str) -> None:
    print(f"assembled {upload}, with {job.delivery.headers['x-batch-failed']} failed pages")
    assembled.set()


def send(upload: str) -> None:
    pages = [convert.options(tenant="acme").message(page=it) for it in (1, 2, 3)]
    jobs.send_batch(upload, pages, then=assemble.message(upload=upload))


def print_progress(upload: str) -> None:
    batch = jobs.management.job_batch("pages", upload, fairness_key="acme")
    print(f"{batch.total - batch.pending} of {batch.total} jobs have ended")


def cancel(upload: str) -> None:
    batch = jobs.management.cancel_job_batch("pages", upload, fairness_key="acme")
    print(f"{batch.name} is {batch.state}")


with jobs:
    send("doc-7")
    print_progress("doc-7")

    with jobs.start():
        assembled.wait()
    print_progress("doc-7")

    send("doc-9")
    cancel("doc-9")
