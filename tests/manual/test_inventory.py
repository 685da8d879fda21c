"""Every block of the manual runs in a test, or is listed with the reason why it cannot."""

import importlib
from pathlib import Path

import pytest

from broker import ROOT
from machine import Machine
from pages import BLOCKS, RUN, Block, find

CELERY = "tests/queues/test_celery_recipe.py"
BEAT = "tests/queues/test_celery_beat_recipe.py"
BATCHES = "tests/queues/test_batches.py"
DOCUMENTS = "tests/queues/test_documents_recipe.py"
DJANGO = "sdk/python/recipes/test_django.py"
DJANGO_SCHEDULES = "sdk/python/recipes/test_django_schedules.py"
WEB = "sdk/python/recipes/test_web_frameworks.py"
BULK = "sdk/python/recipes/test_bulk.py"
NESTJS = "sdk/typescript/test/nestjs.test.js"
WORKER_COMMAND = "sdk/python/recipes/test_worker_command.py"
SENTRY = "sdk/python/recipes/test_sentry.py"
CONTAINERS = "tests/manual/test_containers.py"
BACKUP = "crates/cli/tests/cli/backup.rs"
# The page, an excerpt of the block, and the test that reads it from the page.
RUN_ELSEWHERE = [
    ("guides/recipes/bulk-python.md", "send_many", BULK),
    ("guides/recipes/celery-batches.md", "from celery import", BATCHES),
    ("guides/recipes/celery-batches.md", "celery -A", BATCHES),
    ("guides/recipes/celery.md", "from celery import", CELERY),
    ("guides/recipes/celery.md", "from tasks import", CELERY),
    ("guides/recipes/celery.md", "--fairness time", CELERY),
    ("guides/recipes/celery.md", "--max-in-flight-per-key 2\n", CELERY),
    ("guides/recipes/celery.md", "--due-header", CELERY),
    ("guides/recipes/celery-beat.md", "from celery import", BEAT),
    ("guides/recipes/celery-beat.md", "celery -A", BEAT),
    ("guides/recipes/celery-beat.md", "tanda schedule set", BEAT),
    ("guides/recipes/django.md", "TASKS =", DJANGO),
    ("guides/recipes/django.md", "def tenant_of", DJANGO),
    ("guides/recipes/django.md", "def place_order", DJANGO),
    ("guides/recipes/django.md", "tanda_worker", DJANGO),
    ("guides/recipes/django.md", "Cron(", DJANGO_SCHEDULES),
    ("guides/recipes/django.md", "tanda_schedules", DJANGO_SCHEDULES),
    ("guides/recipes/django.md", "class OrderTests", DJANGO),
    ("guides/recipes/documents.md", "tanda queue update", DOCUMENTS),
    ("guides/recipes/fastapi.md", "AsyncJobs(", WEB),
    ("guides/recipes/fastapi.md", "def lifespan", WEB),
    ("guides/recipes/fastapi.md", "tanda worker", WEB),
    ("guides/recipes/fastapi.md", "def test_", WEB),
    ("guides/recipes/flask.md", "class AppJobs", WEB),
    ("guides/recipes/flask.md", "def create_app", WEB),
    ("guides/recipes/flask.md", "jobs = create_app()", WEB),
    ("guides/recipes/flask.md", "tanda worker", WEB),
    ("guides/recipes/flask.md", "def test_", WEB),
    ("guides/recipes/nestjs.md", "import { defineJob }", NESTJS),
    ("guides/recipes/nestjs.md", "@Controller", NESTJS),
    ("guides/recipes/nestjs.md", "@Injectable", NESTJS),
    ("guides/recipes/nestjs.md", "@Global", NESTJS),
    ("guides/recipes/nestjs.md", "class AppModule", NESTJS),
    ("guides/recipes/nestjs.md", "@nestjs/testing", NESTJS),
    ("guides/recipes/sentry.md", "class ReportToSentry", SENTRY),
    ("guides/recipes/sentry.md", "def charge", SENTRY),
    ("guides/python-workers.md", "import tanda", WORKER_COMMAND),
    ("guides/python-workers.md", "on_worker_start", WORKER_COMMAND),
    ("guides/python-workers.md", "python -m tanda", WORKER_COMMAND),
    ("guides/migrating.md", "set_parameter shovel", "tests/migration/test_rabbitmq.py"),
]
# The same by reason, with the nearest check.
NOT_RUN = {
    "needs a Docker engine": [
        ("operations/deployment.md", "docker build", "crates/cli/tests/cli/container.rs"),
        ("operations/deployment.md", "docker compose", CONTAINERS),
        ("operations/recovery.md", "docker compose", BACKUP),
    ],
    "needs Kubernetes": [
        ("operations/recovery.md", "kubectl scale", BACKUP),
        ("operations/recovery.md", "kubectl patch", CONTAINERS),
        ("operations/deployment.md", "helm install", CONTAINERS),
        ("operations/deployment.md", "kubectl patch", CONTAINERS),
        ("guides/autoscaling.md", "ScaledObject", "tests/queues/test_autoscaling_recipe.py"),
    ],
    "needs a running systemd": [
        ("operations/deployment.md", "[Service]", "tests/manual/test_install.py"),
        ("operations/recovery.md", "systemctl stop", BACKUP),
    ],
    "compiles the broker for minutes, or runs this suite": [
        ("../README.md", "make run", ".ci/run"),
        ("operations/deployment.md", "cargo install", "tests/manual/test_install.py"),
    ],
    "is a function without a program, which a doctest compiles": [
        ("reference/fila.md", "use tanda_client", "crates/client/src/lib.rs"),
    ],
}


def is_run_by_rust(block: Block) -> bool:
    """The rules of crates/cli/tests/cli/pages."""
    match block.info.split() if block.is_plain else []:
        case ["console"] | ["console", "worker"] | ["toml", *_] | ["lua"]:
            return True
        case [_, file]:
            neighbours = [it for it in BLOCKS if it.page == block.page]
            return any(it.info.startswith("console") and file in it.text for it in neighbours)
    return False


def test_every_block_runs_or_has_a_reason() -> None:
    # A run of this file alone has not collected the other tests.
    for path in Path(__file__).parent.glob("test_*.py"):
        importlib.import_module(path.stem)
    known = set(RUN)
    for entries in [RUN_ELSEWHERE, *NOT_RUN.values()]:
        for page, excerpt, check in entries:
            assert (ROOT / check).is_file()
            known.add(find(page, excerpt))
    missing = [it for it in BLOCKS if it not in known and not is_run_by_rust(it)]
    assert not missing, f"add a test with @runs, or an entry in NOT_RUN, for {missing}"


@pytest.mark.parametrize(
    "text",
    ["a.example:1", "192.0.2.1", "[2001:db8::1]:1", "amqp://a:b@c", "http://127.0.0.1/", "sudo ls"],
)
def test_a_sample_cannot_use_an_unmapped_address_or_sudo(machine: Machine, text: str) -> None:
    with pytest.raises(AssertionError, match=r"^map "):
        machine.translate(text)
