"""Named jobs: an upload sends a batch of pages, and a final job runs once all are converted."""

import threading
from dataclasses import dataclass
from uuid import UUID, uuid4

import tanda

jobs = tanda.Jobs()
published = threading.Event()


@dataclass
class Document:
    id: UUID
    pages: int


@jobs.define("split", queue="python.documents")
def split(job: tanda.Job, document: Document) -> None:
    # These jobs inherit the tenant. Their keys let a retry of this handler repeat the batch.
    pages = [
        convert.options(idempotency_key=f"{document.id}/{page}").message(document.id, page)
        for page in range(1, document.pages + 1)
    ]
    jobs.send_batch(document.id, pages, then=publish.message(document.id))


@jobs.define("convert", queue="python.documents", attempts=3, backoff=(0.1, 10))
def convert(job: tanda.Job, document: UUID, page: int) -> None:
    print(f"{job.tenant}: converting page {page}")


@jobs.define("publish", queue="python.documents")
def publish(job: tanda.Job, document: UUID) -> None:
    print(f"{job.tenant}: publishing {document}")
    published.set()


with jobs, jobs.start(concurrency=2):
    sent = split.options(tenant="acme", track=True).send(Document(uuid4(), pages=3))
    if not published.wait(30):
        raise SystemExit(
            f"the document is not published; its first job is {jobs.status(sent.handle)}"
        )
