"""The code of docs/guides/results.md."""

from threading import Event
from typing import Any

import tanda

jobs = tanda.Jobs()
notified = Event()


@jobs.define("count", queue="pages")
def count(job: tanda.Job, text: str) -> int:
    job.progress(stage="counting")
    return len(text.split())


@jobs.define("notify", queue="documents")
def notify(job: tanda.Job, name: str, args: dict[str, Any] | None, error: str) -> None:
    print(f"{name} has failed for {job.tenant}")
    notified.set()


@jobs.define("total", queue="documents")
def total(job: tanda.Job) -> int:
    assert job.batch
    return sum(job.batch.results(count))


@jobs.define("split", queue="documents", on_dead_letter=notify)
def split(job: tanda.Job, pages: list[str]) -> tanda.Continuation[int]:
    if not pages:
        raise tanda.PermanentError("the document is empty")
    return job.continue_with(map(count.message, pages), then=total.message())


with jobs, jobs.start():
    tracked = count.options(tenant="acme", idempotency_key="page-7", track=True)
    handle = tracked.send(text="one two").handle
    words = jobs.result(handle, count, timeout=30)
    print("words:", words)

    handle = count.handle_of(idempotency_key="page-7", tenant="acme")
    for report in jobs.watch(handle):
        print(report.state)

    handle = count.options(track=True, delay=3600).send(text="later").handle
    jobs.cancel(handle, force=True)
    print(jobs.status(handle))

    handle = split.options(tenant="acme", track=True).send(["one two", "three"]).handle
    print("total:", jobs.result(handle, split, timeout=30))

    split.options(tenant="acme").send([])
    notified.wait()
