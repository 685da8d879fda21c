"""The option `schedules` of the backend for Django, and the command `tanda_schedules`."""

import shlex
import subprocess
import sys
from collections.abc import Callable
from datetime import timedelta
from io import StringIO
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from demo.process import TIMEOUT_S
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError, call_command
from django.tasks import task_backends
from django.test import override_settings
from django_project import PAGE, notes, options

from tanda.jobs import Cron
from tanda.jobs.testing import FakeJobs

NIGHTLY = {"task": "shop.samples.note", "when": "0 3 * * *", "args": [1]}


def deploy(**schedules: object) -> tuple[str, list[str]]:
    """Return the command's output, and the names of the schedules after it."""
    with options(application="shop", schedules=schedules):
        call_command("tanda_schedules", stdout=(output := StringIO()))
        found = task_backends["default"].jobs.management.schedules("default")
    return output.getvalue(), sorted(it.name for it in found)


def test_the_command_sets_and_deletes_schedules(project: Path, block: Callable[..., str]) -> None:
    command = [sys.executable, *shlex.split(block(PAGE, "tanda_schedules"))[1:]]
    subprocess.run(command, cwd=project, check=True, timeout=TIMEOUT_S)
    [schedule] = task_backends["default"].jobs.management.schedules("default")
    assert (schedule.name, schedule.time_zone) == ("acme-cleanup", "Europe/Berlin")
    assert schedule.message.fairness_key == "acme"

    assert deploy(nightly=NIGHTLY) == ("set nightly\ndeleted acme-cleanup\n", ["nightly"])
    assert deploy() == ("deleted nightly\n", [])


def test_a_worker_runs_a_scheduled_task_with_its_arguments(
    shop: SimpleNamespace, start_worker: Callable[..., Any]
) -> None:
    call = {"task": "shop.samples.report", "args": ("acme",), "kwargs": {"month": 2}}
    deploy(rare={**call, "when": timedelta(days=3650)})
    try:
        management = task_backends["default"].jobs.management
        management._http.request("POST", management._schedule_path("default", "rare") + "/run")
        start_worker()
        assert notes(shop, 1) == [[["acme"], [["month", 2]]]]
    finally:
        deploy()


def test_a_test_can_check_the_schedules_with_a_fake(shop: SimpleNamespace, fake: FakeJobs) -> None:
    call_command("tanda_schedules")
    [job] = fake.schedules.values()
    assert job.args == {"customer": "acme"}
    shop.Order.objects.create(customer="acme")
    task_backends["default"].jobs.send_message(job.message)
    fake.drain()
    assert not shop.Order.objects.exists()


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ("0 3 * * *", "use a dict"),
        ({**NIGHTLY, "schedule": ""}, "unknown key 'schedule'"),
        ({"task": "shop.samples.note"}, "lacks the key 'when'"),
        ({**NIGHTLY, "when": None}, "'when' is None"),
        ({**NIGHTLY, "task": 1}, "'task' is 1"),
        ({**NIGHTLY, "task": "shop.samples.missing"}, "missing"),
        ({**NIGHTLY, "task": "shop.samples.with_client"}, "is not a task"),
        ({**NIGHTLY, "task": "shop.samples.deferred_note"}, "run_after"),
        ({**NIGHTLY, "args": "text"}, "'args' is 'text'"),
        ({**NIGHTLY, "kwargs": []}, r"'kwargs' is \[\]"),
        ({**NIGHTLY, "args": []}, "'value'"),
        ({**NIGHTLY, "args": [timedelta()]}, "timedelta"),
    ],
)
@pytest.mark.usefixtures("project")
def test_a_mistake_is_named_before_any_change(entry: object, problem: str) -> None:
    with pytest.raises(CommandError, match=f"schedule 'bad'.*{problem}"):
        deploy(good=NIGHTLY, bad=entry)
    assert deploy() == ("", [])


@pytest.mark.usefixtures("project")
@override_settings(TIME_ZONE="Asia/Tokyo")
def test_a_cron_pattern_needs_a_zone_unless_the_project_is_in_utc() -> None:
    for when in ("0 3 * * *", Cron("0 3 * * *", spread=60)):
        with pytest.raises(CommandError, match=r"Cron\('0 3 \* \* \*', 'Asia/Tokyo'\)"):
            deploy(nightly={**NIGHTLY, "when": when})
    for when in (Cron("0 3 * * *", "UTC"), timedelta(days=3650)):
        assert deploy(nightly={**NIGHTLY, "when": when})[1] == ["nightly"]
    deploy()


@pytest.mark.usefixtures("project")
def test_the_schedules_need_their_own_application() -> None:
    with options(), pytest.raises(CommandError, match="application"):
        call_command("tanda_schedules")
    with options(schedules={}), pytest.raises(ImproperlyConfigured, match="application"):
        task_backends["default"]
    with options(application="shop", schedules=[]), pytest.raises(CommandError, match="use a dict"):
        call_command("tanda_schedules")
    with pytest.raises(CommandError, match="--backend"):
        call_command("tanda_schedules", "--backend=immediate")
    twice = {**settings.TASKS, "once": settings.TASKS["default"]}
    with override_settings(TASKS=twice), pytest.raises(CommandError, match="'once'"):
        call_command("tanda_schedules")
