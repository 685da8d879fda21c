from uuid import UUID

import tanda

from wait import until

jobs = tanda.Jobs()


def post(url: str) -> int:
    """Replaces an HTTP client. The URL's path is the status of the response."""
    return int(url[1:])


@jobs.define("deliver", queue="webhooks", attempts=25, backoff=(5, 600))
def deliver(job: tanda.Job, url: str) -> None:
    status = post(url)
    if status == 429:
        job.delivery.cool_down(30)
    elif status == 410:
        raise tanda.PermanentError("the endpoint is gone")
    elif status >= 300:
        raise RuntimeError(f"HTTP {status}")


def first_event(job_id: UUID) -> str:
    until(lambda: jobs.management.show("webhooks", job_id).history.events)
    return jobs.management.show("webhooks", job_id).history.events[0].event


with jobs:
    jobs.start()
    for status in [410, 429, 503]:
        sent = deliver.options(tenant=status).send(url=f"/{status}")
        print(f"HTTP {status}: {first_event(sent.id)}")
