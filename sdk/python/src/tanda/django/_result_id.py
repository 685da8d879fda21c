"""The ID of a task's result, which is also the key of its job's report."""

import hashlib
import re
import secrets
from datetime import UTC, datetime
from typing import NamedTuple, Self

from django.conf import settings
from django.tasks import Task
from django.utils import timezone

_DIGEST_BYTES = 5
_PARTS = re.compile(r"([0-9a-f]{11})-([0-9a-f]{10})-([0-9a-f]{10})-([0-9a-f]{28})")


class ResultId(NamedTuple):
    """A report names no task, and Django's limit of 64 characters leaves room only for digests."""

    enqueued_at_ms: str
    task_digest: str
    queue_digest: str
    random: str

    @classmethod
    def create(cls, task: Task) -> Self:
        now_ms = int(timezone.now().timestamp() * 1000)
        digests = digest(task.module_path), digest(task.queue_name)
        return cls(f"{now_ms:011x}", *digests, secrets.token_hex(14))

    @classmethod
    def parse(cls, text: str) -> Self | None:
        return cls(*found.groups()) if (found := _PARTS.fullmatch(text)) else None

    @property
    def enqueued_at(self) -> datetime:
        seconds = int(self.enqueued_at_ms, 16) / 1000
        return datetime.fromtimestamp(seconds, UTC if settings.USE_TZ else None)

    def __str__(self) -> str:
        return "-".join(self)


def digest(name: str) -> str:
    return hashlib.blake2s(name.encode(), digest_size=_DIGEST_BYTES).hexdigest()
