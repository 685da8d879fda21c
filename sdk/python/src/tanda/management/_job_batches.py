"""Job batches, which count how their jobs end and can store a final job."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import KW_ONLY, dataclass, field, replace
from itertools import batched
from typing import Any, Literal

from .._arguments import Key, invalid, to_key
from .._errors import ManagementError, TandaError
from ..fila import Message, Receipt
from ._http import Http, decode_record, encode, segment
from ._schedules import encode_payload

JobBatchState = Literal["open", "closed", "finished", "failed", "cancelled"]

_WINDOW_JOBS = 4096


@dataclass(frozen=True)
class FinalJob:
    """The job that the broker stores once all jobs have completed. It has the batch's tenant."""

    queue: str
    payload: bytes | str | None = field(default=None, repr=False)
    _: KW_ONLY
    json: object = field(default=..., repr=False)
    """Instead of `payload`, a value to encode as JSON."""
    headers: Mapping[str, str] | None = field(default=None, repr=False)
    content_type: str | None = None
    always: bool = False
    """Store the job even if others have failed or were removed."""


@dataclass(frozen=True)
class FinalJobStatus:
    """The progress of a final job."""

    queue: str
    state: Literal["planned", "waiting", "stored", "dropped"]
    error: str | None
    """Why the queue has refused a waiting job."""


@dataclass(frozen=True)
class JobBatch:
    """The progress of a batch. `total` is the sum of the other four counts."""

    name: str
    fairness_key: str
    state: JobBatchState
    total: int
    pending: int
    completed: int
    failed: int
    removed: int
    created_at_ms: int
    final_job: FinalJobStatus | None
    changed: bool
    """Whether this call has closed or cancelled the batch."""


class Submission:
    """The jobs and the closing request of `send_job_batch`, checked before any job is sent."""

    def __init__(
        self,
        queue: str,
        name: Key,
        fairness_key: Key | None,
        messages: Iterable[Message],
        then: FinalJob | None,
    ) -> None:
        self._queue = queue
        self._name = to_key("name", name)
        segment(self._name)
        self._key = _key_text(fairness_key)
        self._messages = list(messages)
        self._receipts: list[Receipt] = []
        # With jobs, an unknown batch means that they are elsewhere, so no final job may run.
        self._closing = encode_closing(then, allow_empty=not self._messages)
        encode(self._closing)

    def windows(self, header: str | None) -> Iterator[list[Message]]:
        """Yield the jobs in lists, which limits their copies. Pass the results to `record`."""
        if header is None:
            text = f"the queue {self._queue!r} has no batch-header; set one to use job batches"
            raise ManagementError(text, 409, "no_batch_header")
        for message in self._messages:
            self._check(message, header)
        for window in batched(self._messages, _WINDOW_JOBS, strict=False):
            yield [self._job(it, header) for it in window]

    def record(self, results: list[Receipt | TandaError]) -> None:
        for result in results:
            if isinstance(result, TandaError):
                result.add_note("This call has not closed the job batch. Other jobs may be stored.")
                raise result
            self._receipts.append(result)

    def close(self, http: Http, path: Callable[[str], str]) -> JobBatch:
        """Close the batch if it has all jobs. `path` returns the path of an action on the batch."""
        stored = sum(not it.duplicate for it in self._receipts)
        closing = self._closing
        if stored < len(self._receipts):
            closing = closing | {"duplicates": self._duplicates()}
        try:
            if stored and (total := http.fetch("GET", path(""), decode_job_batch).total) < stored:
                text = f"the batch has only {total} of {stored} new jobs"
                advice = "if it was cancelled during this call, cancel it again"
                raise ManagementError(f"{text}; {advice}", 409, "batch_incomplete")
            return http.fetch("POST", path("/close"), decode_job_batch, closing)
        except TandaError as error:
            error.add_note("The jobs were stored, but closing their batch failed.")
            raise

    def _duplicates(self) -> dict[str, str]:
        """The broker checks the originals, unless this call has stored them."""
        own = {it.id for it in self._receipts if not it.duplicate}
        return {
            str(receipt.id): _key_text(message.idempotency_key)
            for message, receipt in zip(self._messages, self._receipts, strict=True)
            if receipt.id not in own
        }

    def _check(self, message: Message, header: str) -> None:
        for what, found, wanted in (
            ("queue", message.queue, self._queue),
            ("fairness key", _key_text(message.fairness_key) or self._key, self._key),
            ("batch header", (message.headers or {}).get(header, self._name), self._name),
        ):
            if found != wanted:
                raise invalid(f"a job's {what}", found, f"it must match the batch's {wanted!r}")

    def _job(self, message: Message, header: str) -> Message:
        headers = {header: self._name, **(message.headers or {})}
        return replace(message, headers=headers, fairness_key=self._key or None)


def encode_closing(then: FinalJob | None, *, allow_empty: bool) -> dict[str, object]:
    if then is None:
        return {"allow_empty": allow_empty}
    if not isinstance(then, FinalJob):
        raise invalid("then", then, "use a FinalJob")
    job: dict[str, object] = {**encode_payload(then.payload, then.json)}
    job |= {"queue": then.queue, "headers": dict(then.headers or {})}
    if then.content_type is not None:
        job["content_type"] = then.content_type
    if not then.always:
        job["only_if_completed"] = True
    return {"allow_empty": allow_empty, "then": job}


def decode_job_batch(body: Any) -> JobBatch:
    final_job = body["final_job"] and decode_record(FinalJobStatus, body["final_job"])
    return decode_record(JobBatch, {"changed": False, **body, "final_job": final_job})


def _key_text(key: Key | None) -> str:
    return "" if key is None else to_key("fairness_key", key)
