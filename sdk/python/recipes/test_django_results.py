"""The results of Django's tasks."""

import asyncio
import subprocess
import sys
from contextlib import suppress
from datetime import timedelta

import pytest
from asgiref.sync import async_to_sync
from demo.process import TIMEOUT_S
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured, ValidationError
from django.db import transaction
from django.tasks import signals, task_backends
from django.tasks.exceptions import TaskResultDoesNotExist, TaskResultMismatch
from django.test import override_settings
from django.utils import timezone
from django_project import options

from tanda import JobCancelledError, JobFailedError, NoResultError
from tanda.jobs.testing import FakeJobs


def finished(result):
    backend = result.task.get_backend()
    backend.jobs.wait(backend.handle_of(result.id), TIMEOUT_S)
    result.refresh()
    return result


def test_another_process_finds_a_result_by_its_id(shop, project, start_worker):
    result = shop.repeat.using(queue_name="other").enqueue("ab", 2)
    result.refresh()
    assert result.status == "READY"
    failing, oversized = shop.fails.enqueue("django"), shop.repeat.enqueue("x", 70_000)
    start_worker()
    assert finished(result).return_value == "abab"
    assert [it.exception_class for it in finished(failing).errors] == [ValidationError]
    with pytest.raises(NoResultError, match="bytes"):
        _ = finished(oversized).return_value

    program = (
        "import django; django.setup(); from django.tasks import default_task_backend; "
        f"it = default_task_backend.get_result({result.id!r}); "
        "print(it.task.module_path, it.task.queue_name, it.return_value, it.enqueued_at)"
    )
    command = [sys.executable, "-c", program]
    output = subprocess.check_output(command, cwd=project, text=True, timeout=TIMEOUT_S)
    assert output == f"shop.samples.repeat other abab {result.enqueued_at}\n"


def test_a_result_follows_its_task(shop, fake):
    def record(task_result, **_):
        seen.append(shop.repeat.get_result(task_result.id).status)

    seen, began = [], timezone.now()
    signals.task_started.connect(record)
    result = shop.repeat.enqueue([1], times=2)
    enqueued_at = result.enqueued_at
    assert began - timedelta(milliseconds=1) <= enqueued_at <= timezone.now()
    assert asyncio.run(shop.repeat.aget_result(result.id)).status == "READY"
    fake.drain()
    asyncio.run(result.arefresh())
    assert (seen, result.status, result.errors) == (["RUNNING"], "SUCCESSFUL", [])
    assert (result.return_value, result.enqueued_at) == ([1, 1], enqueued_at)
    assert (result.args, result.kwargs) == ([[1]], {"times": 2})


def test_an_id_is_short_and_belongs_to_one_task(shop, fake):
    result = shop.parent.enqueue("acme")
    assert len(result.id) == 62 and "acme" not in result.id
    assert shop.parent.get_result(result.id).id == result.id
    with pytest.raises(TaskResultMismatch):
        shop.note.get_result(result.id)
    parts = result.id.split("-")
    changed = ["-".join([*parts[:i], "0" * len(it), *parts[i + 1 :]]) for i, it in enumerate(parts)]
    for unknown in "", "nonsense", f"{result.id}\n", *changed:
        with pytest.raises(TaskResultDoesNotExist):
            shop.parent.get_result(unknown)


def test_a_return_value_is_converted_as_django_does_or_is_an_error(shop, fake):
    results = [shop.returns.enqueue("tuple"), shop.note.enqueue(1), shop.returns.enqueue("model")]
    fake.drain()
    assert [finished(it).status for it in results] == ["SUCCESSFUL"] * 3
    assert [it.return_value for it in results[:2]] == [[1, "text"], None]
    with pytest.raises(NoResultError, match="Note"):
        _ = results[2].return_value


@pytest.mark.parametrize(
    ("kind", "expected"),
    [("builtin", KeyError), ("django", ValidationError), ("permanent", JobFailedError)],
)
def test_a_failed_task_has_its_error(shop, fake, kind, expected):
    result = shop.fails.enqueue(kind)
    with pytest.raises(Exception, match="row 7"):
        fake.drain()
    [error] = finished(result).errors
    assert (result.status, error.exception_class) == ("FAILED", expected)
    assert "row 7" in error.traceback
    assert "this" not in sys.modules, "the text of an error has caused an import"
    with pytest.raises(ValueError, match="Task failed"):
        _ = result.return_value


def test_a_cancelled_task_has_failed(shop, fake):
    result, backend = shop.note.enqueue(1), task_backends["default"]
    assert backend.jobs.cancel(backend.handle_of(result.id))
    result.refresh()
    assert (result.status, result.errors[0].exception_class) == ("FAILED", JobCancelledError)


def test_a_result_is_ready_in_its_transaction_and_gone_after_a_rollback(shop, fake):
    with transaction.atomic():
        kept = shop.repeat.enqueue("a", 2)
        with suppress(OSError), transaction.atomic():
            dropped = shop.repeat.enqueue("b", 2)
            dropped.refresh()
            raise OSError
        assert async_to_sync(shop.repeat.aget_result)(kept.id).status == "READY"
        with pytest.raises(TaskResultDoesNotExist, match="committed"):
            dropped.refresh()
    fake.drain()
    assert finished(kept).return_value == "aa"


def test_a_backend_without_a_list_of_queues_finds_those_that_it_has_used(shop):
    unlimited = {**settings.TASKS["default"], "QUEUES": []}
    changed = override_settings(TASKS={**settings.TASKS, "default": unlimited})
    with changed, FakeJobs(task_backends["default"].jobs):
        result = shop.note.using(queue_name="q" * 200).enqueue(1)
        assert shop.note.get_result(result.id).task.queue_name == "q" * 200


def test_an_option_turns_results_off(shop):
    with options(results=False), FakeJobs(task_backends["default"].jobs) as fake:
        result = shop.note.enqueue(1)
        assert not task_backends["default"].supports_get_result
        assert "tanda-track" not in fake.sent[0].message.headers
        with pytest.raises(NotImplementedError, match="option results"):
            result.refresh()
    with options(results="no"), pytest.raises(ImproperlyConfigured, match="'no'"):
        shop.note.enqueue(1)
