"""The code of docs/guides/costs.md."""

from queue import SimpleQueue

import tanda
from tanda.fila import Limit

from wait import until

jobs = tanda.Jobs()
runs: SimpleQueue[str] = SimpleQueue()


@jobs.define("summarize", queue="llm")
def summarize(job: tanda.Job, document: str) -> None:
    runs.put(f"summarized the {document} of {job.tenant}")


def is_throttled(job_id: str) -> bool:
    message = jobs.management.show("llm", job_id).message
    return message is not None and message["state"] == "throttled"


with jobs:
    throttles = [
        {"name": "tpm", "max_deliveries": 200_000, "window_ms": 60_000, "counts": "cost"},
        {"name": "calls", "max_deliveries": 60, "window_ms": 60_000, "key": ["fairness-key"]},
    ]
    jobs.management.ensure_queue("llm", {"cost-header": "tanda-cost", "throttles": throttles})

    jobs.management.set_bucket_limits("calls", "acme", [Limit(600, per=60)])

    summarize.options(tenant="acme", cost=150_000).send(document="contract")

    report = summarize.options(tenant="acme", cost=80_000).send(document="report")

    jobs.start()
    print(runs.get())

    until(lambda: is_throttled(str(report.id)))
    print("the report is throttled")
