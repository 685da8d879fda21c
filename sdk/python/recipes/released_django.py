"""The Django backends of the previous release and of today run each other's tasks.

This module needs the git history, so only `make test-released` runs it.
"""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from demo.process import TIMEOUT_S
from django.db import transaction
from django_project import notes

NOTES = [
    [1, 2, [3, 4], True, {"other": 5}],
    [1, 2, [], False, {}],
    [["ls", "-l"], {"user": "ada"}],
    [["acme"], [["day", 3]]],
    [[7], {}],
    "coroutine",
]
SETTINGS = """
from settings import *
import tanda
assert tanda.__file__.startswith({source!r}), tanda.__file__
for option in ("on_commit", "application", "schedules"):
    del TASKS["default"]["OPTIONS"][option]
"""


@pytest.fixture(scope="module")
def released(project: Path, tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """The environment of a program that uses the previous release's SDK."""
    source = tmp_path_factory.mktemp("released")
    archive = ["git", "archive", f"{os.environ['RELEASED_COMMIT']}:sdk/python/src"]
    files = subprocess.check_output(archive, cwd=Path(__file__).parents[3])
    subprocess.run(["tar", "-x"], input=files, cwd=source, check=True)
    (source / "released_settings.py").write_text(SETTINGS.format(source=str(source)))
    return {"PYTHONPATH": str(source), "DJANGO_SETTINGS_MODULE": "released_settings"}


def test_todays_worker_runs_stored_jobs(
    project: Path, shop: SimpleNamespace, released: dict[str, str], start_worker: Callable[..., Any]
) -> None:
    program = "from shop.samples import enqueue_each_kind; enqueue_each_kind()"
    command = [sys.executable, "manage.py", "shell", "-c", program]
    subprocess.run(command, cwd=project, env=os.environ | released, check=True, timeout=TIMEOUT_S)
    start_worker("--concurrency=1")
    assert sorted(notes(shop, len(NOTES)), key=str) == sorted(NOTES, key=str)


def test_the_released_worker_runs_new_jobs(
    shop: SimpleNamespace, released: dict[str, str], start_worker: Callable[..., Any]
) -> None:
    shop.enqueue_each_kind()
    with transaction.atomic():
        shop.enqueue_each_kind()
    start_worker("--concurrency=1", **released)
    assert sorted(notes(shop, 2 * len(NOTES)), key=str) == sorted(NOTES * 2, key=str)
