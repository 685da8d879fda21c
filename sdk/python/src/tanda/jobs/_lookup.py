"""Finds a job by its idempotency key, for a broker without reports. Its calls block."""

from typing import Any

from .._errors import ManagementError
from ..management import Management
from ._format import Handle
from ._queues import UPGRADE_ADVICE, Queues
from ._report import JobState, Report

_ABSENT = "message_not_found", "queue_not_found"
_STATES: dict[str, JobState] = {
    "leased": "running",
    "deciding": "running",
    "dead_lettering": "failed",
}
_OUTCOMES: dict[str, JobState] = {
    "completed": "completed",
    "delivered": "completed",
    "dead_lettered": "failed",
    "failed": "failed",
    "expired": "failed",
    "dropped": "failed",
    "purged": "cancelled",
    "cancelled": "cancelled",
    "replaced": "cancelled",
}
_NO_RESULT = f"the broker stores no results; {UPGRADE_ADVICE}"


class Lookup:
    def __init__(self, management: Management, queues: Queues) -> None:
        self._management = management
        self._queues = queues

    def read(self, handle: Handle) -> Report:
        try:
            info = self._management.show(*handle, outcome=True, **self._selector(handle))
        except ManagementError as error:
            if error.code not in _ABSENT:
                raise
            return Report("unknown")
        if info.message is not None:
            state = _STATES.get(info.message["state"], "waiting")
            state = state if info.queue == handle.queue else "failed"
            reason = dead_letter_error(info.message)
        elif info.outcome:
            state, reason = _OUTCOMES.get(info.outcome.kind, "unknown"), info.outcome.summary
        else:
            return Report("unknown")
        result_error = _NO_RESULT if state == "completed" else None
        failure = reason if state == "failed" else None
        return Report(state, info.id, result_error=result_error, error=failure)

    def cancel(self, handle: Handle, force: bool, forget_key: bool) -> bool:
        try:
            selector = self._selector(handle)
            self._management.cancel(*handle, force=force, forget_key=forget_key, **selector)
        except ManagementError as error:
            if error.code not in _ABSENT:
                raise
            return False
        return True

    def _selector(self, handle: Handle) -> dict[str, Any]:
        needs_tenant = self._queues.recent(handle.queue).lookup_needs_fairness_key
        return {"by": "idempotency_key", "fairness_key": handle.tenant if needs_tenant else None}


def dead_letter_error(message: Any) -> str | None:
    cause = message.get("dead_letter") or {}
    return cause.get("error") or cause.get("reason")
