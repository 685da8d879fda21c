"""Fixtures for a Django project that follows the recipe."""

import os
import shlex
import shutil
import sys
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import django
import pytest
from demo.postgres import temporary_postgres
from demo.process import Process, wait_until
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from django.tasks import task_backends
from django.test import override_settings

from tanda.jobs.testing import FakeJobs

PAGE = "django.md"
TEST_SETTINGS = """
TASKS["default"]["QUEUES"] = ["default", "other"]
TASKS["default"]["OPTIONS"] |= {"attempts": 3, "backoff": (0.01, 0.01)}
TASKS["once"] = {"BACKEND": "tanda.django.TandaBackend", "OPTIONS": {"attempts": 1}}
TASKS["immediate"] = {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend"}
"""


@pytest.fixture(scope="session")
def postgres(tmp_path_factory):
    with temporary_postgres(tmp_path_factory.mktemp("postgres") / "postgres.log") as postgres:
        yield postgres


@pytest.fixture(scope="session")
def project_folder(tmp_path_factory, block):
    folder = tmp_path_factory.mktemp("django") / "project"
    shutil.copytree(Path(__file__).parent / "project", folder)
    for name, text in {
        "settings.py": block(PAGE, "TASKS =") + block(PAGE, "Cron(") + TEST_SETTINGS,
        "shop/tasks.py": block(PAGE, "def tenant_of") + "from . import samples\n",
        "shop/orders.py": block(PAGE, "def place_order"),
        "shop/tests.py": block(PAGE, "class OrderTests"),
    }.items():
        with (folder / name).open("a") as file:
            file.write(text)
    return folder


@pytest.fixture(scope="module")
def project(project_folder, postgres, broker_url):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("DJANGO_SETTINGS_MODULE", "settings")
        patch.setenv("PGHOST", postgres.socket_directory)
        patch.syspath_prepend(project_folder)
        django.setup()
        call_command("migrate", run_syncdb=True, verbosity=0)
        yield project_folder
        task_backends["default"].jobs.close()
        connection.close()


@pytest.fixture
def shop(project):
    """The names of the project's modules, with empty tables."""
    modules = [import_module(f"shop.{it}") for it in ("models", "orders", "samples")]
    shop = SimpleNamespace(**{name: it for module in modules for name, it in vars(module).items()})
    shop.Order.objects.all().delete()
    shop.Note.objects.all().delete()
    return shop


@pytest.fixture
def start_worker(project, block, tmp_path):
    def start(*arguments, **environment):
        command = [sys.executable, *shlex.split(block(PAGE, "tanda_worker"))[1:], *arguments]
        worker = Process(command, tmp_path / "log", cwd=project, env=os.environ | environment)
        cleanup.callback(stop, worker)

    def stop(worker):
        status = worker.stop()
        print(worker.log.read_text())
        assert status == 0

    with ExitStack() as cleanup:
        yield start


@pytest.fixture
def fake(project):
    with FakeJobs(task_backends["default"].jobs) as fake:
        yield fake


def options(**options: object) -> override_settings:
    """Replaces the options of the default backend."""
    default = {**settings.TASKS["default"], "OPTIONS": options}
    return override_settings(TASKS={**settings.TASKS, "default": default})


def notes(shop, count):
    wait_until(lambda: shop.Note.objects.count() >= count, f"{count} tasks have run")
    return list(shop.Note.objects.order_by("id").values_list("value", flat=True))
