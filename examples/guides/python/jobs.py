import threading

import tanda
from tanda.management import Filter

from wait import until

jobs = tanda.Jobs()
running = threading.Event()


def cancel_import(tenant: str) -> bool:
    rows = Filter(fairness_key=tenant, header=["tanda-job:import-row"])
    live = jobs.management.remove("imports", rows, force=True, forget_key=True)
    dead = jobs.management.remove("imports.dlq", rows, forget_key=True)
    return live.skipped + dead.skipped == 0


def start_import(tenant: str) -> int:
    """Return how many jobs the broker has dropped as duplicates."""
    sent = [import_row.options(tenant=tenant, idempotency_key=it).send(row=it) for it in range(3)]
    return sum(it.duplicate for it in sent)


@jobs.define("import-row", queue="imports")
def import_row(job: tanda.Job, row: int) -> None:
    """The first row becomes a dead letter, the second keeps running, and the third waits."""
    if row == 0:
        raise tanda.PermanentError("the row is invalid")
    running.set()
    job.delivery.cancelled.wait()


with jobs:
    start_import("acme")
    jobs.start(concurrency=1, grace=0)
    until(lambda: running.is_set() and import_row.failed())
    start_import("globex")

    if cancel_import("acme"):
        print("all jobs are gone")
    for tenant in ["acme", "globex"]:
        print(f"duplicates of {tenant}: {start_import(tenant)}")
