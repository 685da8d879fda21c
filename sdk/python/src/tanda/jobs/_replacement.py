"""Decides whether a job may replace an existing schedule."""

from .._errors import InvalidArgumentError
from .._log import Log
from ._schedules import describe_job, describe_tenant
from ._spec import Spec


def check_replacement(
    schedule: str, spec: Spec, tenant: str, *, old_name: str | None, old_tenant: str, log: Log
) -> None:
    """Refuse the schedule of another tenant, and warn about that of another job."""
    subject = f"the schedule {schedule!r} of the queue {spec.queue!r}"
    if old_tenant != tenant:
        raise InvalidArgumentError(
            f"{subject} belongs to {describe_tenant(old_tenant)}, but this job has "
            f"{describe_tenant(tenant)}; a queue's schedules share their names, so include the "
            "tenant in the name"
        )
    if old_name not in spec.names:
        text = "replacing %s, which sends %s, with one that sends the job %s"
        log.warning(text, subject, describe_job(old_name), repr(spec.name))
