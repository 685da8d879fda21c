"""A job in the fake."""

import json
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID, uuid4

from ..fila import Message
from ..fila._lease import Lease
from ._report import JobState


@dataclass
class RecordedJob:
    """A job that the fake has received."""

    name: str
    tenant: str
    args: dict[str, Any]
    """The arguments as the handler gets them, after encoding and decoding."""
    message: Message = field(repr=False)
    """Has the queue, the delay and the headers."""
    state: JobState = "waiting"
    id: UUID = field(default_factory=uuid4, compare=False)
    error: str | None = None
    """Why the job has failed."""
    _lease: Lease | None = field(default=None, repr=False, compare=False)
    """That of the latest run, which has the progress and the result."""

    def _header(self, name: str) -> str | None:
        return (self.message.headers or {}).get(name)

    def _progress(self) -> Any:
        data = self._lease and self.state == "running" and self._lease.progress
        return json.loads(data) if data else None

    def _result(self) -> tuple[Any, str | None]:
        """Return the result of a completed job as plain JSON, and why it is missing."""
        value = self._lease and self._lease.result
        if isinstance(value, bytes):
            return json.loads(value), None
        return None, value or "the job is not tracked, or was acknowledged without a result"

    def _cancel(self) -> None:
        was_running, self.state = self.state == "running", "cancelled"
        if was_running and self._lease and (run := self._lease.job and self._lease.job()):
            run.on_removed()
