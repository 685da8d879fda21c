"""Decides whether a job may replace an existing schedule."""

from .._errors import InvalidArgumentError
from .._log import Log
from ._spec import Spec


def check_replacement(
    schedule: str, spec: Spec, tenant: str, *, old_name: str | None, old_tenant: str, log: Log
) -> None:
    """Refuse the schedule of another tenant, and warn about that of another job."""
    subject = f"the schedule {schedule!r} of the queue {spec.queue!r}"
    if old_tenant != tenant:
        raise InvalidArgumentError(
            f"{subject} belongs to {_describe(old_tenant)}, but this job has {_describe(tenant)}; "
            "a queue's schedules share their names, so include the tenant in the name"
        )
    if old_name not in spec.names:
        old = f"the job {old_name!r}" if old_name else "a message without a job name"
        text = "replacing %s, which sends %s, with one that sends the job %s"
        log.warning(text, subject, old, repr(spec.name))


def _describe(tenant: str) -> str:
    return f"the tenant {tenant!r}" if tenant else "no tenant"
