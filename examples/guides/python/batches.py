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
    print(f"assembled {upload}, with {job.batch and job.batch.failed} failed pages")
    assembled.set()


def send(upload: str) -> None:
    pages = [convert.options(tenant="acme").message(page=it) for it in (1, 2, 3)]
    jobs.send_batch(upload, pages, then=assemble.message(upload=upload))


def print_progress(upload: str) -> None:
    if batch := jobs.batch(convert, upload, tenant="acme").counts():
        print(f"{batch.completed} of {batch.total} jobs have completed")


def cancel(upload: str) -> None:
    is_cancelled = jobs.batch(convert, upload, tenant="acme").cancel()
    print(f"{upload} is {'cancelled' if is_cancelled else 'unchanged'}")


with jobs:
    send("doc-7")
    print_progress("doc-7")

    with jobs.start():
        assembled.wait()
    print_progress("doc-7")

    send("doc-9")
    cancel("doc-9")
