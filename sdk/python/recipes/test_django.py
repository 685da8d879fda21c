"""The recipe for Django, with PostgreSQL and a broker. This process enqueues."""

import asyncio
import subprocess
import sys
from datetime import timedelta

import pytest
from demo.process import TIMEOUT_S, wait_until
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.db import connection, transaction
from django.tasks import signals, task_backends
from django.test import override_settings
from django.utils import timezone
from django_project import notes

from tanda.fila import Message, PermanentError
from tanda.jobs import Middleware
from tanda.jobs.testing import FakeJobs


def test_a_worker_runs_tasks_by_priority_time_and_queue(shop, start_worker):
    soon = timezone.now() + timedelta(seconds=1)
    for priority in (-100, 0, 100):
        shop.note.using(priority=priority).enqueue(priority)
    shop.note.using(priority=100, run_after=soon + timedelta(hours=1)).enqueue("too early")
    start_worker("--concurrency=1")
    assert notes(shop, 3) == [100, 0, -100]

    shop.note.using(queue_name="other", run_after=soon).enqueue("deferred")
    assert notes(shop, 4)[3:] == ["deferred"]
    asyncio.run(shop.note_async.aenqueue("coroutine"))
    result = shop.fail_once.enqueue()
    assert notes(shop, 7)[4:] == ["coroutine", [1, result.id], [2, result.id]]

    with transaction.atomic():
        shop.place_order("acme")
    wait_until(lambda: shop.Order.objects.get().confirmed, "the order is confirmed")


def test_a_worker_continues_after_a_restart_of_the_database(shop, start_worker, postgres):
    start_worker("--concurrency=1", CONN_MAX_AGE="3600")
    for _ in range(2):
        shop.note_connection.enqueue()
    assert len(set(notes(shop, 2))) == 1, "the worker keeps a persistent connection"
    connection.close()
    postgres.restart()
    for _ in range(10):
        shop.place_order("acme")
    wait_until(lambda: shop.Order.objects.filter(confirmed=True).count() == 10, "all are confirmed")


def test_a_test_case_runs_tasks_in_its_transaction(project):
    command = [sys.executable, "manage.py", "test"]
    options = {"capture_output": True, "text": True, "timeout": TIMEOUT_S}
    ended = subprocess.run(command, cwd=project, check=False, **options)
    assert ended.returncode == 0 and "Ran 1 test" in ended.stderr, ended.stderr


def test_a_payload_has_the_arguments_by_name(shop, fake):
    shop.any_parameters.enqueue(1, 2, 3, 4, flag=True, other=5)
    [job] = fake.sent
    assert job.name == "shop.samples.any_parameters"
    assert job.args == {"first": 1, "job": 2, "more": [3, 4], "flag": True, "other": 5}
    fake.drain()
    assert notes(shop, 1) == [[1, 2, [3, 4], True, {"other": 5}]]
    with pytest.raises(TypeError, match=r"shop\.samples\.note cannot be enqueued"):
        shop.note.enqueue()


def test_a_missing_argument_is_permanent(shop, fake):
    shop.note.enqueue(1)
    message = Message.json("default", {}, headers={"tanda-job": "shop.samples.note"})
    task_backends["default"].jobs.send_message(message)
    with pytest.raises(PermanentError, match="'value'"):
        fake.drain()
    assert notes(shop, 1) == [1]


def test_a_child_inherits_its_tenant(shop, fake):
    shop.parent.enqueue("acme")
    fake.drain()
    shop.note.enqueue("unrelated")
    assert [it.tenant for it in fake.sent] == ["acme", "acme", ""]


def test_the_signals_have_each_state(shop, fake):
    def record(task_result, **_):
        seen.append((task_result.status, [it.exception_class for it in task_result.errors]))

    seen = []
    for signal in (signals.task_enqueued, signals.task_started, signals.task_finished):
        signal.connect(record)
    shop.note.enqueue(1)
    fake.drain()
    result = shop.fail_once.enqueue()
    with pytest.raises(OSError):
        fake.drain()
    start = [("READY", []), ("RUNNING", [])]
    assert seen == [*start, ("SUCCESSFUL", []), *start, ("FAILED", [OSError])]
    result.refresh()
    assert result.status == "FAILED"


def test_the_settings_can_add_middleware(shop):
    class Record(Middleware):
        def run(self, job):
            names.append(job.name)
            return super().run(job)

    names = []
    changed = {"default": {**settings.TASKS["default"], "OPTIONS": {"middleware": [Record]}}}
    with override_settings(TASKS=changed), FakeJobs(task_backends["default"].jobs) as fake:
        shop.note.enqueue(1)
        fake.drain()
    assert names == ["shop.samples.note"]


def test_mistakes_in_the_settings_and_the_command_are_named(shop):
    misspelled = {"default": {**settings.TASKS["default"], "OPTIONS": {"tenants": ""}}}
    with override_settings(TASKS=misspelled), pytest.raises(ImproperlyConfigured, match="tenants"):
        shop.note.enqueue(1)
    with pytest.raises(CommandError, match="--backend"):
        call_command("tanda_worker", "--backend=missing")
    with pytest.raises(CommandError, match=r"missing.*other"):
        call_command("tanda_worker", "--queue=missing")
