"""The blocking management client."""

import functools
import ssl
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import tzinfo
from types import EllipsisType
from typing import Any, Literal
from urllib.parse import urlencode

from .._arguments import Duration, Key, invalid, to_key, to_millis
from .._errors import InvalidArgumentError, ManagementError
from .._log import Log
from ..fila import Message
from ._http import Http, decode_record, login, segment
from ._settings import DEFAULTS, changes, normalize
lazy from ..fila import Limit, Producer
lazy from ._controls import Controls, decode_controls
lazy from ._job_batches import (
    FinalJob,
    JobBatch,
    JobBatchState,
    Submission,
    decode_job_batch,
    encode_closing,
)
lazy from ._records import (
    Filter,
    MessageInfo,
    Removal,
    RemovalList,
    RemovalStatus,
    decode_message_info,
    decode_removal,
    decode_removals,
)
lazy from ._schedules import Schedule, decode_schedule, encode_payload, zone_name

By = Literal["id", "idempotency_key", "message_id"]
Encoding = Literal["auto", "base64"]


class Management:
    """A thread-safe client of the HTTP API. It repeats no write.

    It reuses up to 8 connections to each host, and further calls wait for their turn.

    Args:
        url: The broker's HTTP listener, such as `http://127.0.0.1:15672`. With several hosts,
            as in `http://a:15672,b:15672`, a request skips those that are down or cannot serve.
            A slow read also goes to the next host.
        api_key: The secret of an API key. A user passes `username` and `password` instead.
        token: Returns an access token (a JWT), which the client uses for half of its lifetime.
        vhost: The virtual host; by default, the one that a Fila client with the same key uses.
        tls: The CAs and the client certificate for `https`.
        timeout: The seconds of silence after which a request, or the wait for its turn, fails.
    """

    def __init__(
        self,
        url: str,
        *,
        api_key: str | None = None,
        token: Callable[[], str] | None = None,
        username: str | None = None,
        password: str | None = None,
        vhost: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: Duration = 30,
    ) -> None:
        self._http = Http(url, login(api_key, username, password), token, tls, timeout)
        self._vhost = None if vhost is None else segment(vhost)
        self._root = f"/api/tanda/vhosts/{self._vhost}" if self._vhost else "/api/tanda"
        self._log = Log()

    def ensure_queue(
        self, name: str, settings: Mapping[str, object] | None = None, *, update: bool = False
    ) -> bool:
        """Create a queue unless it exists, and return whether this call created it.

        `settings` has the broker's names and units, so a duration is a number of milliseconds or
        a `timedelta`: `{"fairness": "time", "message-ttl": 60_000}`. The queue also gets the
        settings that `Message.priority` and `Message.ttl` need.

        An existing queue stays as it is if each value is its current one, or one that an update
        has replaced. Any other value fails with the code `settings_differ`. With `update`, the
        call applies all values instead.
        """
        path, wanted = f"{self._path(name)}/settings", normalize(settings or {})
        try:
            self._http.request("POST", path, {**DEFAULTS, **wanted})
            return True
        except ManagementError as error:
            if error.code != "queue_exists":
                raise
        if patch := self._http.fetch("GET", path, lambda queue: changes(queue, wanted, update)):
            self._http.request("PATCH", path, patch)
        return False

    def pause(
        self,
        queue: str,
        *,
        fairness_key: Key | EllipsisType = ...,
        duration: Duration | None = None,
    ) -> None:
        """Stop the deliveries of a queue or of one key, for `duration` or until `resume`."""
        body = _selection(fairness_key=fairness_key) | _in_millis(duration=duration)
        self._control(queue, "pause", body)

    def resume(self, queue: str, *, fairness_key: Key | EllipsisType = ...) -> None:
        """End a pause. Resuming a queue leaves its keys paused."""
        self._control(queue, "resume", _selection(fairness_key=fairness_key))

    def limit_key(
        self,
        queue: str,
        fairness_key: Key,
        *,
        limit: int | EllipsisType | None = ...,
        weight: int | EllipsisType | None = ...,
    ) -> None:
        """Set a key's limit of messages in flight, or its weight. None removes a value."""
        body = {
            "fairness_key": to_key("fairness_key", fairness_key),
            "limit": limit,
            "weight": weight,
        }
        self._control(queue, "limit", {name: it for name, it in body.items() if it is not ...})

    def set_bucket_limits(
        self, throttle: str, bucket: Key | Sequence[Key], limits: Iterable[Limit]
    ) -> None:
        """Replace the limits that queues and policies give one bucket. An empty list restores them.

        `bucket` has a value for each part of the throttle's key. If the throttle counts cost, a
        limit's `max_deliveries` is the total cost.
        """
        values = bucket if isinstance(bucket, list | tuple) else [bucket]
        body = {
            "bucket": [to_key("bucket", it) for it in values],
            "limits": [
                {"max_deliveries": it.max_deliveries, **_in_millis(window=it.per)} for it in limits
            ],
        }
        query = f"?vhost={self._vhost}" if self._vhost else ""
        self._http.request("PUT", f"/api/tanda/throttles/{segment(throttle)}/limits{query}", body)

    def controls(self, queue: str, *, fairness_key: Key | None = None) -> Controls:
        """Return a queue's pauses, cooldowns and limits. The keys include `fairness_key`."""
        path = f"{self._path(queue)}/controls?{_query(fairness_key=fairness_key)}"
        return self._http.fetch("GET", path, decode_controls)

    def show(
        self,
        queue: str,
        id: Key,
        *,
        by: By = "id",
        fairness_key: Key | None = None,
        payload_bytes: int | None = None,
        encoding: Encoding | None = None,
        outcome: bool = False,
    ) -> MessageInfo:
        """Return a message of the queue or of its dead-letter queue, with its history.

        Args:
            fairness_key: With `by="idempotency_key"`, for a queue whose `dedup-key` has both keys.
            payload_bytes: The most bytes to return of the payload; 4,096 by default.
            encoding: By default the payload is text where possible, and otherwise base64.
            outcome: With an idempotency key, returns how the job ended instead of failing.
        """
        query = _query(
            by=by,
            fairness_key=fairness_key,
            payload_bytes=payload_bytes,
            encoding=encoding,
            outcome=outcome,
        )
        return self._on_message("GET", queue, id, f"?{query}")

    def cancel(
        self,
        queue: str,
        id: Key,
        *,
        by: By = "id",
        fairness_key: Key | None = None,
        force: bool = False,
        forget_key: bool = False,
    ) -> MessageInfo:
        """Remove a message, which is selected as in `show`.

        Args:
            force: Also removes a message in flight, and cancels its handler.
            forget_key: Frees the deduplication key, so that the job can be sent again.
        """
        query = _query(by=by, fairness_key=fairness_key, force=force, forget_key=forget_key)
        return self._on_message("DELETE", queue, id, f"?{query}")

    def release(
        self,
        queue: str,
        id: Key,
        *,
        by: By = "id",
        fairness_key: Key | None = None,
        payload_bytes: int | None = None,
        encoding: Encoding | None = None,
    ) -> MessageInfo:
        """End a message's delay or backoff. The arguments are those of `show`."""
        query = _query(
            by=by, fairness_key=fairness_key, payload_bytes=payload_bytes, encoding=encoding
        )
        return self._on_message("POST", queue, id, f"/release?{query}")

    def remove(
        self,
        queue: str,
        filter: Filter,
        *,
        count: int | None = None,
        rate: int | None = None,
        dry_run: bool = False,
        force: bool = False,
        forget_key: bool = False,
        before: str | None = None,
    ) -> Removal:
        """Remove up to `count` matching messages, at most `rate` a second, and wait for the end.

        If the call is interrupted, the broker continues the removal.

        Args:
            force: Also removes messages in flight, and cancels their handlers.
            forget_key: Frees the deduplication keys, so that the jobs can be sent again.
            before: The `tail` of a dry run in `removals`. The messages that arrived later stay.
        """
        flags = {"dry_run": dry_run, "force": force, "forget_key": forget_key}
        job = self._start_removal(queue, filter, count=count, rate=rate, before=before, **flags)
        delays = poll_delays()
        while not (removal := self._poll_removal(job)):
            time.sleep(next(delays))
        return removal

    def removals(self, queue: str) -> RemovalList:
        """Return the running and recently ended removals of a queue."""
        return self._http.fetch("GET", f"{self._path(queue)}/removals", decode_removals)

    def cancel_removal(self, queue: str, id: str) -> RemovalStatus:
        """Stop a removal, and return its final counts. The removed messages do not return."""
        path = f"{self._path(queue)}/removals/{segment(id)}"
        return self._http.fetch("DELETE", path, lambda it: decode_record(RemovalStatus, it))

    def purge(self, queue: str, *, forget_key: bool = False, before: str | None = None) -> int:
        """Remove the waiting messages of all fairness keys, and return their number."""
        path = f"{self._path(queue)}/purge?{_query(forget_key=forget_key, before=before)}"
        return self._http.fetch("POST", path, lambda it: int(it["purged"]))

    def set_schedule(
        self,
        queue: str,
        name: Key,
        *,
        cron: str | None = None,
        every: Duration | None = None,
        time_zone: str | tzinfo | None = None,
        spread: Duration | None = None,
        catch_up: Duration | None = None,
        id_header: str | None = None,
        paused: bool = False,
        payload: bytes | str | None = None,
        json: object = ...,
        fairness_key: Key | None = None,
        headers: Mapping[str, object] | None = None,
        content_type: str | None = None,
        ttl: Duration | None = None,
        weight: int | None = None,
        priority: int | None = None,
        replace: bool = False,
        former_jobs: Sequence[str] = (),
    ) -> Schedule:
        """Create or change a schedule, which stores a message in the queue at set times.

        An unchanged schedule keeps its state, so an application can call this at every start. The
        call fails with the code `schedule_taken` if the existing schedule has another tenant or job
        name, and with `too_many_schedules` at the queue's limit.

        Args:
            cron: Five fields such as `0 9 * * mon-fri`, or a name such as `@daily`.
            every: Instead of `cron`, the multiples of this interval since the Unix epoch.
            time_zone: The IANA name or the `ZoneInfo` for `cron`; UTC by default.
            spread: Delays every occurrence by the same time below this, from a hash of the name.
            catch_up: How late an occurrence may be stored; 24 hours by default.
            id_header: A header that gets a new UUID in each message.
            paused: Creates the schedule paused. An existing schedule keeps its state.
            json: Instead of `payload`, a value to encode as JSON.
            replace: Replaces the schedule even if it has another tenant or job name.
            former_jobs: The job names that count as the same job in an existing schedule.
        """
        message = encode_payload(payload, json) | _in_millis(ttl=ttl)
        message |= _given(
            fairness_key=None if fairness_key is None else to_key("fairness_key", fairness_key),
            headers=None if headers is None else dict(headers),
            content_type=content_type,
            weight=weight,
            priority=priority,
        )
        body = _given(cron=cron, time_zone=zone_name(time_zone), id_header=id_header, paused=paused)
        body |= _in_millis(every=every, spread=spread, catch_up=catch_up) | {"message": message}
        body |= _given(replace=replace or None, former_jobs=list(former_jobs) or None)

        def decode(response: object) -> Schedule:
            schedule = decode_schedule(response)
            self._warn_of_pattern(schedule.name, schedule.warnings)
            return schedule

        return self._http.fetch("PUT", self._schedule_path(queue, name), decode, body)

    def delete_schedule(self, queue: str, name: Key) -> None:
        """Delete a schedule, but not its messages. A missing one gives `schedule_not_found`."""
        self._http.request("DELETE", self._schedule_path(queue, name))

    def schedules(self, queue: str, *, fairness_key: Key | EllipsisType = ...) -> list[Schedule]:
        """Return a queue's schedules by name: all, or those whose message has `fairness_key`."""
        query = _selection(fairness_key=fairness_key)
        path = f"{self._path(queue)}/schedules"
        return self._http.fetch_pages(path, query, "schedules", decode_schedule)

    def send_job_batch(
        self,
        producer: Producer,
        queue: str,
        name: Key,
        messages: Iterable[Message],
        *,
        fairness_key: Key | None = None,
        then: FinalJob | None = None,
    ) -> JobBatch:
        """Send jobs with the batch's header and key, wait for their confirms, and close the batch.

        If a send fails, the call raises its error and does not close the batch. If all jobs have
        idempotency keys, the call is safe to repeat within the queue's `dedup-window`.
        """
        if not isinstance(producer, Producer):
            raise invalid("producer", producer, "use the producer of a fila.Client")
        path = functools.partial(self._batch_path, queue, name, fairness_key)
        submission = Submission(queue, name, fairness_key, messages, then)
        for window in submission.windows(self._batch_header(queue)):
            submission.record(producer.send_batch(window))
        return submission.close(self._http, path)

    def close_job_batch(
        self,
        queue: str,
        name: Key,
        *,
        fairness_key: Key | None = None,
        then: FinalJob | None = None,
        allow_empty: bool = False,
    ) -> JobBatch:
        """Let a batch finish once it has no pending job. An unknown batch needs `allow_empty`."""
        path = self._batch_path(queue, name, fairness_key, "/close")
        return self._change_batch(path, encode_closing(then, allow_empty=allow_empty))

    def cancel_job_batch(
        self, queue: str, name: Key, *, fairness_key: Key | None = None, block: bool = False
    ) -> JobBatch:
        """Remove a batch's waiting and running jobs, and its final job.

        With `block`, it also removes later jobs of that name until the queue forgets the batch.
        """
        path = self._batch_path(queue, name, fairness_key, "/cancel")
        return self._change_batch(f"{path}&block=true" if block else path)

    def job_batch(self, queue: str, name: Key, *, fairness_key: Key | None = None) -> JobBatch:
        """Return a batch's progress. A missing one gives `batch_not_found`."""
        path = self._batch_path(queue, name, fairness_key)
        return self._http.fetch("GET", path, decode_job_batch)

    def job_batches(
        self,
        queue: str,
        *,
        fairness_key: Key | EllipsisType = ...,
        state: JobBatchState | EllipsisType = ...,
    ) -> list[JobBatch]:
        """Return a queue's matching batches, by fairness key and name."""
        query = _selection(fairness_key=fairness_key, state=state)
        path = f"{self._path(queue)}/batches"
        return self._http.fetch_pages(path, query, "batches", decode_job_batch)

    def close(self) -> None:
        """Close the connections. Running calls finish, and a later call connects again."""
        self._http.close()

    def _batch_header(self, queue: str) -> str | None:
        path = f"{self._path(queue)}/batch-header"
        header: str | None = self._http.fetch("GET", path, lambda it: it["batch_header"])
        return header

    def _change_batch(self, path: str, body: object = None) -> JobBatch:
        return self._http.fetch("POST", path, decode_job_batch, body)

    def _batch_path(self, queue: str, name: Key, key: Key | None, action: str = "") -> str:
        batch = segment(to_key("name", name))
        return f"{self._path(queue)}/batches/{batch}{action}?{_query(fairness_key=key)}"

    def _schedule_path(self, queue: str, name: Key) -> str:
        return f"{self._path(queue)}/schedules/{segment(to_key('name', name))}"

    def _start_removal(self, queue: str, filter: Filter, **fields: object) -> str:
        body = _given(filter=_selection(**filter), **fields)
        path = f"{self._path(queue)}/removals"
        job = self._http.fetch("POST", path, lambda it: segment(it["id"]), body)
        return f"{path}/{job}"

    def _poll_removal(self, path: str) -> Removal | None:
        return self._http.fetch("GET", path, decode_removal)

    def _on_message(self, method: str, queue: str, id: Key, suffix: str) -> MessageInfo:
        message = segment(to_key("id", id))
        path = f"{self._path(queue)}/messages/{message}{suffix}"
        return self._http.fetch(method, path, decode_message_info)

    def _control(self, queue: str, action: str, body: object) -> None:
        # These routes have no default virtual host, and only the broker knows that of a key.
        vhost = self._vhost or self._http.fetch(
            "GET", f"{self._path(queue)}/controls", lambda it: segment(it["vhost"])
        )
        self._http.request("PUT", f"/api/queues/{vhost}/{segment(queue)}/{action}", body)

    def _set_schedules(self, application: str, schedules: object, *, dry_run: bool) -> list[str]:
        def decode(response: Any) -> list[str]:
            if not dry_run:
                for name, warnings in response["warnings"].items():
                    self._warn_of_pattern(name, warnings)
            return list(response["deleted"])

        path = f"{self._root}/applications/{segment(application)}/schedules"
        return self._http.fetch("PUT", path, decode, {"schedules": schedules, "dry_run": dry_run})

    def _warn_of_pattern(self, name: str, warnings: Sequence[str]) -> None:
        for warning in warnings:
            self._log.warning("check the cron pattern: schedule %s: %s", name, warning)

    def _path(self, queue: str) -> str:
        return f"{self._root}/queues/{segment(queue)}"


def poll_delays() -> Iterator[float]:
    delay = 0.01
    while True:
        yield (delay := min(2 * delay, 1))


def _query(**fields: object) -> str:
    given = _selection(**_given(**fields)).items()
    return urlencode({name: str(it).lower() if type(it) is bool else it for name, it in given})


def _selection(**fields: object) -> dict[str, object]:
    # A tenant's name that is None by mistake must not select all tenants.
    for name, value in fields.items():
        if value is None:
            raise InvalidArgumentError(f"{name} is None; give it a value, or omit it to select all")
    given = {name: value for name, value in fields.items() if value is not ...}
    for name in given.keys() & {"fairness_key", "id"}:
        given[name] = to_key(name, given[name])
    return given


def _in_millis(**durations: Duration | None) -> dict[str, object]:
    return {f"{name}_ms": to_millis(name, it) for name, it in _given(**durations).items()}


def _given(**fields: object) -> dict[str, object]:
    return {name: value for name, value in fields.items() if value is not None}
