"""The headers and keys that all SDKs share."""

from contextlib import suppress
from typing import NamedTuple, Self

from .._arguments import invalid

NAME_HEADER = "tanda-job"
BATCH_HEADER = "tanda-batch"
COST_HEADER = "tanda-cost"
UNIQUE_HEADER = "tanda-unique"
APPLICATION_HEADER = "tanda-application"
TRACK_HEADER = "tanda-track"
ON_DEAD_LETTER_HEADER = "tanda-on-dead-letter"
CONTINUED_HEADER = "tanda-continued"


def scoped(name: str, tenant: str, key: str) -> str:
    """The jobs and tenants of a queue share its keys, so each key gets an unambiguous prefix."""
    return f"{len(name.encode())}:{name}:{len(tenant.encode())}:{tenant}:{key}"


def rescoped(key: str, tenant: str) -> str:
    """Replace the tenant in a result of `scoped`. Any other key is the application's own."""
    try:
        name, rest = _split(key.encode())
        return scoped(name, tenant, _split(rest)[1].decode())
    except ValueError:
        return key


class Handle(NamedTuple):
    """Identifies a tracked job."""

    queue: str
    key: str
    """The message's idempotency key."""

    @classmethod
    def parse(cls, text: str) -> Self:
        with suppress(ValueError, AttributeError):
            queue, key = _split(text.encode())
            if queue and key:
                return cls(queue, key.decode())
        raise invalid("the handle", text, "pass the `handle` of a send with `track`")

    @property
    def tenant(self) -> str:
        """Empty unless the key is a result of `scoped`."""
        with suppress(ValueError):
            return _split(_split(self.key.encode())[1])[0]
        return ""

    @staticmethod
    def text(queue: str, key: str) -> str:
        return f"{len(queue.encode())}:{queue}:{key}"


def _split(data: bytes) -> tuple[str, bytes]:
    digits, _, rest = data.partition(b":")
    if not digits.isdigit() or not rest[(size := int(digits)) :].startswith(b":"):
        raise ValueError
    return rest[:size].decode(), rest[size + 1 :]
