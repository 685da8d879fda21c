"""A worker runs a task as Django's own backends do."""

from collections.abc import Callable
from contextvars import Context
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest
from demo.process import TIMEOUT_S
from django.conf import settings
from django.tasks import signals, task_backends
from django.test import override_settings
from django.utils import timezone
from django.utils.safestring import mark_safe
from django_project import notes

from tanda.fila import Message, PermanentError
from tanda.jobs.testing import FakeJobs

CALLS = [
    ("report", [], {"month": 2, "customer": "acme"}),
    ("report", ["acme"], {"day": 3}),
    ("report", ["acme", 2], {"day": 3}),
    ("upload", ["a.txt"], {}),
    ("upload", [], {"path": "a.txt", "region": "us"}),
    ("upload", ["a.txt"], {"region": "us"}),
    ("run_command", ["ls"], {"args": ["-l"], "*args": 1, "kwargs": 2}),
    ("run_command", [], {"args": ["-l"]}),
    ("run_command", [], {}),
    ("any_parameters", [1, 2, 3, 4], {"first": 5, "more": 6, "flag": True}),
    ("any_parameters", [1], {"job": 2}),
    ("underscores", [1, 2], {}),
    ("note_result", [], {"order": 7}),
    ("note_result", [7], {}),
]


@pytest.mark.parametrize(("name", "args", "kwargs"), CALLS)
def test_a_call_is_that_of_the_immediate_backend(
    shop: SimpleNamespace, fake: FakeJobs, name: str, args: list[Any], kwargs: dict[str, Any]
) -> None:
    task = getattr(shop, name)
    task.using(backend="immediate").enqueue(*args, **kwargs)
    [expected] = notes(shop, 1)
    task.enqueue(*args, **kwargs)
    fake.drain()
    assert notes(shop, 2) == [expected, expected]


def test_a_decorated_task_keeps_the_names_of_its_arguments(
    shop: SimpleNamespace, fake: FakeJobs
) -> None:
    shop.report.enqueue("acme", day=3)
    assert [(it.tenant, it.args) for it in fake.sent] == [("acme", {"customer": "acme", "day": 3})]


def test_a_job_without_the_header_runs_by_name(shop: SimpleNamespace, fake: FakeJobs) -> None:
    """Other SDKs send such jobs."""
    shop.any_parameters.enqueue(1, 2, 3, flag=True, other=4)
    fields = {"other": 4, "flag": True, "more": [3], "job": 2, "first": 1}
    headers = {"tanda-job": "shop.samples.any_parameters"}
    task_backends["default"].jobs.send_message(Message.json("default", fields, headers=headers))
    fake.drain()
    assert notes(shop, 2) == [[1, 2, [3], True, {"other": 4}]] * 2


@pytest.mark.parametrize(
    ("fields", "header"),
    [
        ({"value": 1, "new": 0}, '{"args": ["value", "new"], "new": 0}'),
        ({"value": 1, "new": [0]}, '{"args": ["value"], "rest": "new"}'),
        ({"new": 0, "value": 2}, '{"args": []}'),
        ({"new": 0, "value": 3}, '{"args": ["new", "value"]}'),
        ({"new": 0}, '{"args": []}'),
        ({"value": 1, "new": 0}, None),
    ],
)
def test_a_task_with_an_unknown_argument_waits(
    shop: SimpleNamespace,
    fake: FakeJobs,
    caplog: pytest.LogCaptureFixture,
    fields: dict[str, object],
    header: str | None,
) -> None:
    shop.note.enqueue("known")
    headers = {"tanda-job": "shop.samples.note"} | ({"tanda-django": header} if header else {})
    task_backends["default"].jobs.send_message(Message.json("default", fields, headers=headers))
    fake.drain()
    assert notes(shop, 1) == ["known"]
    assert [it.state for it in fake.sent] == ["completed", "waiting"]
    assert 'does not know the argument "new" of the job "shop.samples.note"' in caplog.text


def test_a_positional_parameter_can_be_renamed(shop: SimpleNamespace, fake: FakeJobs) -> None:
    shop.note.enqueue(1)
    headers = {"tanda-job": "shop.samples.note", "tanda-django": '{"args": ["old"]}'}
    task_backends["default"].jobs.send_message(Message.json("default", {"old": 2}, headers=headers))
    fake.drain()
    assert notes(shop, 2) == [1, 2]


def test_a_key_that_would_become_a_string_is_refused(shop: SimpleNamespace, fake: FakeJobs) -> None:
    shop.note.enqueue((mark_safe("text"), {"1": 2}))
    with pytest.raises(TypeError, match="value: its int arrives as str"):
        shop.note.enqueue({1: 2})


@pytest.mark.parametrize(
    "header",
    [
        "",
        "[]",
        '{"args": 1}',
        '{"args": ["missing"]}',
        '{"args": [], "rest": "value"}',
        '{"args": ["value"], "run_after": "soon"}',
        '{"args": ["value"], "priority": 101}',
    ],
)
def test_a_malformed_header_is_permanent(
    shop: SimpleNamespace, fake: FakeJobs, header: str
) -> None:
    shop.note.enqueue(1)
    headers = {"tanda-job": "shop.samples.note", "tanda-django": header}
    message = Message.json("default", {"value": 1}, headers=headers)
    task_backends["default"].jobs.send_message(message)
    with pytest.raises(PermanentError, match="tanda-django"):
        fake.drain()


def test_the_worker_has_the_priority_and_time_of_each_enqueue(
    shop: SimpleNamespace, fake: FakeJobs
) -> None:
    soon = timezone.now() + timedelta(hours=1)
    first = shop.note_task.using(priority=-7, run_after=soon).enqueue()
    second = shop.note_task.enqueue()
    fake.drain()
    assert notes(shop, 2) == [
        [first.id, "default", "default", -7, soon.isoformat()],
        [second.id, "default", "default", 5, None],
    ]
    assert [first.id, second.id] == [it.message.headers["tanda-track"] for it in fake.sent]


@pytest.mark.parametrize("name", ["exits", "exits_async"])
def test_an_exit_finishes_the_task(shop: SimpleNamespace, fake: FakeJobs, name: str) -> None:
    def record(task_result: Any, **_: object) -> None:
        seen.append((task_result.status, [it.exception_class for it in task_result.errors]))

    seen: list[object] = []
    signals.task_finished.connect(record)
    getattr(shop, name).enqueue()
    with pytest.raises(SystemExit):
        fake.drain()
    assert seen == [("FAILED", [SystemExit])]


def test_a_thread_keeps_its_caches(shop: SimpleNamespace, start_worker: Callable[..., Any]) -> None:
    for task in (shop.use_cache_async, shop.use_cache) * 2:
        task.enqueue()
    start_worker("--concurrency=1")
    assert notes(shop, 4) == [1, 2, 3, 4]


def test_a_test_can_replace_the_caches(shop: SimpleNamespace, fake: FakeJobs) -> None:
    for _ in range(2):
        with override_settings(CACHES={**settings.CACHES}):
            shop.use_cache.enqueue()
            Context().run(fake.drain)
    assert notes(shop, 2) == [1, 1]


def test_a_worker_runs_the_tasks_of_other_backends(
    shop: SimpleNamespace, start_worker: Callable[..., Any]
) -> None:
    shop.of_another_backend.using(backend="default").enqueue()
    shop.declared_once.using(backend="default").enqueue()
    start_worker()
    assert notes(shop, 2) == ["ran", "ran"]


def test_backends_that_share_a_queue_keep_their_own_attempts(
    shop: SimpleNamespace, start_worker: Callable[..., Any]
) -> None:
    once = task_backends["once"].jobs
    retried = shop.fail_once.enqueue()
    failed = shop.fail_once.using(backend="once").enqueue()
    last = shop.note_task.using(backend="once", priority=-1).enqueue()
    start_worker("--backend=once", "--concurrency=1")
    assert notes(shop, 2) == [[1, failed.id], [last.id, "once", "once", -1, None]]
    with once:
        handle_of = task_backends["once"].handle_of
        assert once.wait(handle_of(failed.id), TIMEOUT_S) == "failed"
        assert once.status(handle_of(retried.id)) in ("waiting", "running")
        assert once.cancel(handle_of(retried.id), force=True)


def test_backends_with_the_same_attempts_share_their_workers(shop: SimpleNamespace) -> None:
    same = {**settings.TASKS["once"], "OPTIONS": {"attempts": 1, "on_commit": False}}
    with override_settings(TASKS={**settings.TASKS, "default": same}):
        worker = task_backends["default"]
        result = shop.note_task.using(backend="once").enqueue()
        worker._define_all(())
        with worker.jobs.start():
            assert notes(shop, 1) == [[result.id, "default", "default", 5, None]]


def test_a_backend_without_a_list_of_queues_works_on_those_of_other_backends(
    shop: SimpleNamespace,
) -> None:
    unlimited = {"BACKEND": "tanda.django.TandaBackend", "QUEUES": []}
    with override_settings(TASKS={**settings.TASKS, "unlimited": unlimited}):
        task_backends["unlimited"]._define_all(())
        with task_backends["unlimited"].jobs.start():
            shop.of_another_backend.using(backend="unlimited").enqueue()
            assert notes(shop, 1) == ["ran"]
