"""The option `on_commit` of the backend for Django."""

import asyncio
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from datetime import datetime, timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from asgiref.sync import async_to_sync
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, transaction
from django.tasks import signals, task_backends
from django.test import TestCase, override_settings
from django.utils import timezone
from django_project import notes, options

from tanda import InvalidArgumentError, TandaError
from tanda.jobs import Middleware, Send
from tanda.jobs.testing import FakeJobs

DATABASES = ["default", "reports"]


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
    ("option", "waits_for"),
    [(None, DATABASES), (True, DATABASES), ("reports", ["reports"]), (False, [])],
)
def test_the_option_selects_the_databases(
    shop: SimpleNamespace, option: object, waits_for: list[str]
) -> None:
    for database in DATABASES:
        with faked(on_commit=option) as fake:
            with transaction.atomic(using=database):
                shop.note.enqueue(1)
                assert values(fake) == ([] if database in waits_for else [1])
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


@override_settings(USE_TZ=False, TIME_ZONE="Europe/Berlin")
def test_naive_times_follow_the_time_zone(
    shop: SimpleNamespace, fake: FakeJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    def record(task_result: Any, **_: object) -> None:
        zones.append(task_result.enqueued_at.tzinfo)

    zones: list[object] = []
    signals.task_started.connect(record)
    # Summer time starts in this night.
    monkeypatch.setattr(timezone, "now", lambda: datetime(2027, 3, 27, 12))
    shop.note.using(run_after=datetime(2027, 3, 28, 12)).enqueue(1)
    assert [it.message.delay for it in fake.sent] == [timedelta(hours=23)]
    fake.drain()
    assert zones == [None]


@pytest.mark.parametrize("databases", [DATABASES, DATABASES[::-1]])
@pytest.mark.parametrize("rolled_back", [None, *DATABASES])
def test_a_task_waits_for_every_open_transaction(
    shop: SimpleNamespace, fake: FakeJobs, databases: list[str], rolled_back: str | None
) -> None:
    outer, inner = databases
    with transaction.atomic(using=outer):
        with transaction.atomic(using=inner):
            shop.note.enqueue(1)
            if rolled_back:
                transaction.set_rollback(True, using=rolled_back)
        assert fake.sent == []
    assert values(fake) == ([] if rolled_back else [1])


def test_the_transaction_of_a_test_case_does_not_count(
    shop: SimpleNamespace, fake: FakeJobs
) -> None:
    class Case(TestCase):
        databases = "__all__"

        def runTest(self) -> None:
            shop.note.enqueue(1)
            assert values(fake) == [1]
            with self.captureOnCommitCallbacks(execute=True), transaction.atomic():
                shop.note.enqueue(2)
                assert values(fake) == [1]

    Case.setUpClass()
    try:
        Case().debug()
    finally:
        Case.tearDownClass()
        Case.doClassCleanups()
    assert values(fake) == [1, 2]


@pytest.mark.parametrize("database", DATABASES)
@pytest.mark.parametrize("is_atomic", [False, True])
def test_without_autocommit_only_an_immediate_send_works(
    shop: SimpleNamespace, database: str, is_atomic: bool
) -> None:
    transaction.set_autocommit(False, using=database)
    try:
        with transaction.atomic(using=database) if is_atomic else nullcontext():
            with faked(), pytest.raises(transaction.TransactionManagementError, match=database):
                shop.note.enqueue(1)
            with faked(on_commit=False) as fake:
                shop.note.enqueue(2)
            assert values(fake) == [2]
    finally:
        transaction.rollback(using=database)
        transaction.set_autocommit(True, using=database)


def test_the_setting_autocommit_applies_before_the_first_query(
    shop: SimpleNamespace, fake: FakeJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    connections["default"].close()
    monkeypatch.setitem(connections["default"].settings_dict, "AUTOCOMMIT", False)
    with pytest.raises(transaction.TransactionManagementError, match="on_commit"):
        shop.note.enqueue(1)


@pytest.mark.parametrize("databases", [DATABASES, DATABASES[::-1]])
def test_a_failed_send_raises_after_all_callbacks(
    shop: SimpleNamespace, databases: list[str]
) -> None:
    def later() -> None:
        with transaction.atomic(using=outer):  # Its commit must not raise the error.
            pass
        ran.append(outer)

    outer, inner = databases
    ran: list[str] = []
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://user:secret@127.0.0.1:{silent.getsockname()[1]}"
        with (
            options(url=url, reconnect_wait=0.01),
            pytest.raises(TandaError, match=r"shop\.samples\.note") as raised,
            transaction.atomic(using=outer),
        ):
            with transaction.atomic(using=inner):
                shop.Order.objects.create(customer="acme")
                results = [shop.note.enqueue("private") for _ in range(3)]
            with suppress(OSError), transaction.atomic(using=outer):
                raise OSError  # Django then replaces its list of callbacks.
            transaction.on_commit(later, using=outer)
    assert ran == [outer] and shop.Order.objects.exists()
    text = "\n".join([str(raised.value), *raised.value.__notes__])
    assert all(it.id in text for it in results)
    assert "secret" not in text and "private" not in text
    with transaction.atomic(using=outer):  # The error is raised only once.
        pass


def test_another_callback_that_fails_drops_no_task(shop: SimpleNamespace, fake: FakeJobs) -> None:
    with pytest.raises(ZeroDivisionError), transaction.atomic():
        shop.note.enqueue(1)
        transaction.on_commit(lambda: 1 / 0)
        shop.note.enqueue(2)
    assert values(fake) == [1, 2]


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
