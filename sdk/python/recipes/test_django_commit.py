"""The option `on_commit` of the backend for Django."""

import asyncio
import logging
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from asgiref.sync import async_to_sync
from django.core.exceptions import ImproperlyConfigured
from django.db import transaction
from django.tasks import signals, task_backends
from django.utils import timezone
from django_project import notes, options

from tanda import InvalidArgumentError
from tanda.jobs import Middleware, Send
from tanda.jobs.testing import FakeJobs


@contextmanager
def faked(**given: object) -> Iterator[FakeJobs]:
    with options(**given), FakeJobs(task_backends["default"].jobs) as fake:
        yield fake


def values(fake: FakeJobs) -> list[object]:
    return [it.args["value"] for it in fake.sent]


def test_the_worker_sees_the_id_of_the_result(
    shop: SimpleNamespace, start_worker: Callable[..., Any]
) -> None:
    with transaction.atomic():
        result = shop.fail_once.enqueue()
    start_worker()
    assert notes(shop, 2) == [[1, result.id], [2, result.id]]


def test_a_task_is_sent_after_the_commit_and_never_after_a_rollback(
    shop: SimpleNamespace, fake: FakeJobs
) -> None:
    def record(task_result: Any, **_: object) -> None:
        enqueued.append(task_result.id)

    enqueued: list[str] = []
    signals.task_enqueued.connect(record)
    with suppress(OSError), transaction.atomic():
        shop.note.enqueue("rolled back")
        raise OSError
    with transaction.atomic():
        first = shop.note.enqueue("first")
        with suppress(OSError), transaction.atomic():
            shop.note.enqueue("after a savepoint")
            raise OSError
        with transaction.atomic():
            second = async_to_sync(shop.note.aenqueue)("second")
        assert (fake.sent, enqueued) == ([], [])
    assert (values(fake), enqueued) == (["first", "second"], [first.id, second.id])
    asyncio.run(shop.note.aenqueue("without a transaction"))
    assert values(fake)[2:] == ["without a transaction"]


@pytest.mark.parametrize(
    ("option", "waits_for"), [(True, "default"), ("reports", "reports"), (False, ""), (None, "")]
)
def test_the_option_selects_the_database(
    shop: SimpleNamespace, option: object, waits_for: str
) -> None:
    for database in ("default", "reports"):
        with faked(on_commit=option) as fake:
            with transaction.atomic(using=database):
                shop.note.enqueue(1)
                assert values(fake) == ([] if database == waits_for else [1])
            assert values(fake) == [1]


@pytest.mark.parametrize("option", ["missing", "", 1, ["default"]])
def test_another_value_is_refused(shop: SimpleNamespace, option: object) -> None:
    with options(on_commit=option), pytest.raises(ImproperlyConfigured, match="'reports'"):
        shop.note.enqueue(1)


def test_enqueue_checks_the_message_at_once(shop: SimpleNamespace, fake: FakeJobs) -> None:
    with transaction.atomic():
        for arguments in ([], [object()], [float("nan")]):
            with pytest.raises(TypeError):
                shop.note.enqueue(*arguments)
        with pytest.raises(InvalidArgumentError, match="65535"):
            shop.parent.enqueue("x" * 70_000)
    assert fake.sent == []


def test_the_middleware_runs_once_and_at_the_enqueue(shop: SimpleNamespace) -> None:
    class RequestTenant(Middleware):
        def send(self, send: Send) -> Any:
            send.tenant = tenants.pop()
            return super().send(send)

    tenants, value = ["acme"], [1]
    with faked(on_commit=True, middleware=[RequestTenant]) as fake, transaction.atomic():
        shop.note.enqueue(value)
        value.append(2)
        with pytest.raises(IndexError):
            shop.note.enqueue(value)
    assert [(it.tenant, it.args) for it in fake.sent] == [("acme", {"value": [1]})]


def test_a_long_transaction_does_not_move_run_after(
    shop: SimpleNamespace, fake: FakeJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    start = timezone.now()
    with transaction.atomic():
        shop.note.using(run_after=start + timedelta(hours=3)).enqueue(1)
        monkeypatch.setattr(timezone, "now", lambda: start + timedelta(hours=1))
    assert [it.message.delay for it in fake.sent] == [timedelta(hours=2)]


def test_a_failed_send_is_logged_and_later_callbacks_run(
    shop: SimpleNamespace, caplog: pytest.LogCaptureFixture
) -> None:
    later: list[str] = []
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://user:secret@127.0.0.1:{silent.getsockname()[1]}"
        with options(on_commit=True, url=url, reconnect_wait=0.01), transaction.atomic():
            # There are more tasks than the rate limit of the SDK's other log lines.
            results = [shop.note.enqueue("private") for _ in range(12)]
            transaction.on_commit(lambda: later.append("ran"))
    assert later == ["ran"]
    errors = [it.getMessage() for it in caplog.records if it.levelno == logging.ERROR]
    for result, error in zip(results, errors, strict=True):
        assert "shop.samples.note" in error and result.id in error
    assert "secret" not in caplog.text and "private" not in caplog.text


def test_a_failed_receiver_does_not_stop_later_sends(
    shop: SimpleNamespace, fake: FakeJobs, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(**_: object) -> None:
        raise OSError("the receiver fails")

    signals.task_enqueued.connect(fail)
    try:
        with transaction.atomic():
            shop.note.enqueue(1)
            shop.note.enqueue(2)
    finally:
        signals.task_enqueued.disconnect(fail)
    assert values(fake) == [1, 2]
    assert "the receiver fails" in caplog.text and "lost" not in caplog.text


@pytest.mark.parametrize(("given", "count"), [({}, 1), ({"on_commit": False}, 0)])
def test_an_unset_option_warns_once(
    shop: SimpleNamespace, caplog: pytest.LogCaptureFixture, given: dict[str, bool], count: int
) -> None:
    with faked(**given):
        shop.note.enqueue(1)
        assert caplog.messages == []
        with transaction.atomic(using="reports"):
            shop.note.enqueue(2)
            asyncio.run(shop.note.aenqueue(3))
            shop.note.enqueue(4)
    assert len(caplog.messages) == count
    assert all("shop.samples.note" in it and "on_commit" in it for it in caplog.messages)
