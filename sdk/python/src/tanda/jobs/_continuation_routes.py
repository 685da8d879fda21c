"""The requests that a worker makes for a continuation, under its job's lease. They block."""

from collections.abc import Callable
from typing import Any, NamedTuple
from urllib.parse import urlencode

from .._errors import ManagementError
from ..fila import PermanentError
from ..fila._delivery import Envelope
from ..management import Management
from ..management._job_batches import encode_closing
from ._batch import Batch
from ._queues import Queues
from ._wait import Wait


class Opened(NamedTuple):
    batch: str
    body: object
    """The close repeats the request that has opened the batch."""


class PartsPage(NamedTuple):
    results: list[tuple[Any, str | None]]
    """Each part's result as plain JSON, and why it is missing."""
    next: int | None


class ContinuationRoutes:
    def __init__(self, management: Management, queues: Queues) -> None:
        self._management = management
        self._queues = queues

    def is_closed(self, parent: Envelope) -> bool:
        return self._fetch("GET", parent, "continuation", lambda it: bool(it["closed"]))

    def open(self, parent: Envelope, batch: Batch) -> Opened | None:
        """Store the parent's link. Return None if the batch takes no more parts."""
        then = encode_closing(batch.prepare(self._queues, Wait())["then"], allow_empty=True)["then"]
        body = {"queue": batch.queue, "parts": len(batch.messages), "then": then}
        return self._fetch(
            "POST",
            parent,
            "continuation",
            lambda it: None if it["closed"] else Opened(it["batch"], body),
            body,
        )

    def close(self, parent: Envelope, opened: Opened) -> None:
        self._fetch("POST", parent, "continuation/close", bool, opened.body)

    def part_results(self, final: Envelope, start: int) -> PartsPage:
        def decode(body: Any) -> PartsPage:
            results = [(it.get("result"), it.get("result_error")) for it in body["results"]]
            return PartsPage(results, body["next"])

        batch, queue = final.headers["x-batch"], final.headers["x-batch-queue"]
        query = {"batch": batch, "batch_queue": queue, "from": start}
        return self._management._http.fetch("GET", self._path(final, "part-results", query), decode)

    def _fetch[T](
        self,
        method: str,
        parent: Envelope,
        route: str,
        decode: Callable[[Any], T],
        body: object = None,
    ) -> T:
        try:
            return self._management._http.fetch(method, self._path(parent, route, {}), decode, body)
        except ManagementError as error:
            if error.status == 400 or error.code == "continuation_conflict":
                raise PermanentError(f"the broker has refused the continuation: {error}") from None
            raise

    def _path(self, job: Envelope, route: str, query: dict[str, object]) -> str:
        fields = urlencode({"attempt": job.attempt, "redrives": job.redrives, **query})
        return f"{self._management._path(job.queue)}/messages/{job.id}/{route}?{fields}"
