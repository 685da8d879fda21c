"""The jobs. A job can arrive more than once, so each handler can run again.

The settings of their queues are in `definitions.json`.
"""

from datetime import UTC, datetime
from uuid import UUID

import tanda
from tanda.fila import PermanentError

from . import endpoint, store

jobs = tanda.Jobs()  # Connects to TANDA_URL at its first use.


@jobs.define("deliver", queue="webhooks")
def deliver(job: tanda.Job, webhook_id: UUID) -> None:
    webhook = store.pending(webhook_id)
    if webhook is None:
        return  # An earlier delivery has finished this job.
    try:
        response = endpoint.post(webhook)
    except endpoint.EndpointError as error:
        store.record_error(webhook_id, str(error))
        raise
    if 200 <= response.status < 300:
        store.record_success(webhook_id)
        return

    reason = f"HTTP {response.status}"
    store.record_error(webhook_id, reason)
    if response.status == 429:
        job.delivery.cool_down(response.retry_after_s, reason)  # Uses no attempt.
    elif response.status == 410:
        raise PermanentError(reason)  # Dead-letters the job at once.
    else:
        raise endpoint.EndpointError(reason)  # The broker retries the job.


# A dead letter keeps its job's name and arguments.
@jobs.define("deliver", queue="webhooks.dlq")
def record_dead_letter(job: tanda.Job, webhook_id: UUID) -> None:
    store.mark_failed(webhook_id)


@jobs.define("create-report", queue="reports")
def create_report(job: tanda.Job) -> None:
    # Unlike the current time, the schedule's time is the same in every attempt.
    until = datetime.fromtimestamp(int(job.delivery.headers["x-scheduled-at"]) / 1000, UTC)
    store.create_report(job.tenant, until)
