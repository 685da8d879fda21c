"""Reads the settings on which jobs depend, and creates missing queues. Its calls block."""

from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from time import monotonic
from typing import NamedTuple

from .._errors import InvalidArgumentError, ManagementError, ServerError, TandaError
from .._options import PRIORITY_HEADER, TTL_HEADER
from ..fila import ErrorCode, Message
from ..management import Management
from ..management._http import decode_record
from ..management._settings import own_value
from ._format import BATCH_HEADER, COST_HEADER, NAME_HEADER, ON_DEAD_LETTER_HEADER, UNIQUE_HEADER
from ._shared import SharedCalls
from ._wait import Wait
lazy from ._limits import Limits

MAX_AGE = 60
UPGRADE_ADVICE = "upgrade the broker, and in a cluster run `tanda cluster finalize`"

_NEW_QUEUE = {
    "max-attempts": 35,
    "retry-backoff": "exponential",
    "retry-initial-ms": 1000,
    "retry-max-ms": 3_600_000,
    "retry-jitter": 20,
    "fairness": "time",
    "priority-header": PRIORITY_HEADER,
    "ttl-header": TTL_HEADER,
    "batch-header": BATCH_HEADER,
    "cost-header": COST_HEADER,
    "type-header": NAME_HEADER,
}
_UNIQUE = {
    "ordering-key": [f"header:{UNIQUE_HEADER}"],
    "missing-ordering-key": "unordered",
    "debounce": 0,
}
_UNIQUE_ADVICE = (
    f'`ordering-key: ["header:{UNIQUE_HEADER}"]`, `missing-ordering-key: unordered` and '
    "`debounce: 0`, which take effect only once the queue and its dead-letter queue are empty, "
    "or give the job a new queue"
)
# For each default header: its option, the field with the queue's header, and the settings.
_HEADERS = {
    PRIORITY_HEADER: ("a priority", "priority_header", "priority-header"),
    TTL_HEADER: ("a TTL", "ttl_header", "ttl-header"),
    COST_HEADER: ("a cost", "cost_header", "cost-header"),
    BATCH_HEADER: ("a batch", "batch_header", "batch-header"),
    UNIQUE_HEADER: ("`unique`", "unique_header", _UNIQUE_ADVICE),
}
_CHECKED_HEADERS = frozenset({*_HEADERS, ON_DEAD_LETTER_HEADER})


@dataclass(frozen=True)
class QueueSettings:
    max_attempts: int | None
    has_default_attempts: bool
    priority_header: str | None
    ttl_header: str | None
    cost_header: str | None
    batch_header: str | None
    unique_header: str | None
    has_idempotency_keys: bool
    lookup_needs_fairness_key: bool
    dead_letter_queue: str | None
    loses_failed_jobs: bool
    has_reports: bool


class _Cached(NamedTuple):
    read_at: float
    settings: QueueSettings


class Queues:
    def __init__(self, management: Management) -> None:
        self.with_unique: set[str] = set()
        """The queues that need an ordering key when they are created."""
        self.limits: dict[str, Limits] = {}
        self._management = management
        self._cache: dict[str, _Cached] = {}
        self._reads: SharedCalls[_Cached] = SharedCalls()
        self._creations: SharedCalls[None] = SharedCalls()
        self._created_at: dict[str, float] = {}

    def adapt_cached(self, message: Message) -> Message | None:
        """Like `adapt`, but return None instead of waiting for a request."""
        if (settings := self.cached(message.queue)) is None or settings.loses_failed_jobs:
            return None
        is_plain = _CHECKED_HEADERS.isdisjoint(message.headers or ())
        if is_plain and (message.idempotency_key is None or settings.has_idempotency_keys):
            return message
        return None if _lack(message, settings) else _renamed(message, settings)

    def cached(self, queue: str) -> QueueSettings | None:
        """Return any known settings at once, and refresh old ones in the background."""
        if (cached := self._cache.get(queue)) is None:
            return None
        if cached.read_at < monotonic() - MAX_AGE and not self._reads.running(queue):
            self._reads.start(partial(self._refresh, queue), queue)
        return cached.settings

    def recent(self, queue: str) -> QueueSettings:
        return self.cached(queue) or self.settings(queue, monotonic())

    def adapt(self, message: Message, wait: Wait | None = None) -> Message:
        """Give a message the headers that its queue reads, or refuse an unsuitable queue."""
        if adapted := self.adapt_cached(message):
            return adapted
        self._note(message)
        settings = self.ensure(message.queue, monotonic(), wait)
        if settings.loses_failed_jobs:
            raise InvalidArgumentError(
                f"the queue {message.queue!r} has no dead-letter target, so it would delete a "
                f"failed job; run `tanda queue update {message.queue} --dead-letter-queue true`, "
                "or set expect-drops"
            )
        if lack := _lack(message, settings):
            raise InvalidArgumentError(f"the queue {message.queue!r} would ignore {lack}")
        return _renamed(message, settings)

    def ensure(self, queue: str, since: float, wait: Wait | None = None) -> QueueSettings:
        """Like `settings`, but create a missing queue."""
        try:
            return self.settings(queue, since, wait)
        except TandaError as error:
            if not is_missing_queue(error):
                raise
        self.create(queue, wait)
        # A running read may have begun before the queue existed.
        if earlier := self._reads.running(queue):
            with suppress(ManagementError):
                (wait or Wait()).result(earlier, f"the request for the settings of {queue!r}")
        return self.settings(queue, since, wait)

    def settings(self, queue: str, since: float, wait: Wait | None = None) -> QueueSettings:
        """Return settings that were read after the monotonic time `since`, if the broker is up."""
        cached = self._cache.get(queue)
        while cached is None or cached.read_at < since:
            read = self._reads.start(partial(self._refresh, queue), queue)
            cached = (wait or Wait()).result(read, f"the request for the settings of {queue!r}")
        return cached.settings

    def recreate(self, message: Message, wait: Wait | None = None) -> Message:
        """Create the queue that a send has not found, and adapt the message to it."""
        self._note(message)
        self.create(message.queue, wait)
        return self.adapt(message, wait)

    def create(self, queue: str, wait: Wait | None = None) -> None:
        """Create a queue, unless another call has done so since `wait` began."""
        wait = wait or Wait()

        def create() -> None:
            if self._created_at.get(queue, -inf) < wait.started_at:
                self._create(queue)
                self._created_at[queue] = monotonic()

        wait.result(self._creations.start(create, queue), f"the creation of the queue {queue!r}")

    def apply_limits(self) -> None:
        http = self._management._http
        for queue, limits in list(self.limits.items()):
            self.ensure(queue, monotonic())
            path = f"{self._management._path(queue)}/settings"
            throttles = http.fetch("GET", path, lambda it: own_value(it["settings"]["throttles"]))
            if settings := limits.settings(throttles or ()):
                http.request("PATCH", path, settings)

    def _refresh(self, queue: str) -> _Cached:
        start = monotonic()
        try:
            cached = _Cached(start, self._read(queue))
        except TandaError as error:
            if not (error.retryable and (old := self._cache.get(queue))):
                self._cache.pop(queue, None)
                raise
            cached = _Cached(monotonic(), old.settings)
        self._cache[queue] = cached
        return cached

    def _create(self, queue: str) -> None:
        self._cache.pop(queue, None)
        source = queue.removesuffix(".dlq")
        try:
            if source == queue:
                settings = _NEW_QUEUE | (_UNIQUE if queue in self.with_unique else {})
                if limits := self.limits.get(queue):
                    settings |= limits.settings()
                path = f"{self._management._path(queue)}/settings"
                self._management._http.request("POST", path, settings)
            else:
                self._create_through(source, queue)
        except ManagementError as error:
            if error.code == "forbidden":
                text = f'the queue "{queue}" is missing, and creating it needs the grant admin'
                advice = f'create "{source}", or add that grant'
                raise ManagementError(f"{text}; {advice}", error.status, error.code) from error
            if error.code != "queue_exists":
                raise

    def _create_through(self, source: str, queue: str) -> None:
        """The broker creates a dead-letter queue only together with its source."""
        self.ensure(source, monotonic())
        try:
            self._read(queue)
        except ManagementError as error:
            if not is_missing_queue(error):
                raise
            raise InvalidArgumentError(
                f'the queue "{source}" exists, but has no dead-letter queue "{queue}"; run '
                f"`tanda queue update {source} --dead-letter-queue true`, or define the job on "
                "the queue that receives its dead letters"
            ) from None

    def _note(self, message: Message) -> None:
        """An outbox's relay sends messages whose definitions it does not know."""
        if UNIQUE_HEADER in (message.headers or ()):
            self.with_unique.add(message.queue)

    def _read(self, queue: str) -> QueueSettings:
        path = f"{self._management._path(queue)}/job-settings"
        try:
            fetch = self._management._http.fetch
            return fetch("GET", path, lambda it: decode_record(QueueSettings, it))
        except ManagementError as error:
            if error.code != "not_found":
                raise
            text = f"the broker has no route {path}; upgrade the broker, or check the URL"
            raise ManagementError(text, error.status, error.code) from error


def is_missing_queue(error: TandaError) -> bool:
    if isinstance(error, ServerError):
        return error.code == ErrorCode.QUEUE_NOT_FOUND
    return isinstance(error, ManagementError) and error.code == "queue_not_found"


def _lack(message: Message, settings: QueueSettings) -> str | None:
    for header, (option, field, setting) in _HEADERS.items():
        if header in (message.headers or ()) and getattr(settings, field) is None:
            return f"{option}; set {setting}"
    if message.idempotency_key is not None and not settings.has_idempotency_keys:
        return "an idempotency key, which `track` also uses; set a dedup-key that has that key"
    if ON_DEAD_LETTER_HEADER in (message.headers or ()) and not settings.has_reports:
        return f"`on_dead_letter`; {UPGRADE_ADVICE}"
    return None


def _renamed(message: Message, settings: QueueSettings) -> Message:
    headers = {
        getattr(settings, _HEADERS[name][1]) if name in _HEADERS else name: value
        for name, value in (message.headers or {}).items()
    }
    return message if headers == message.headers else replace(message, headers=headers)
