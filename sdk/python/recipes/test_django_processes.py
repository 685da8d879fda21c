"""`manage.py tanda_worker --processes`. `test_worker_command.py` tests the code that it shares."""

import pytest
from django.core.management import CommandError, call_command
from django.tasks import Task, task_backends
from django_project import notes

from tanda.fila import Message

# Only Django's checks import this module, as they import the views of a project.
URLS = f"""
import os
from {Task.__module__.removesuffix(".base")} import task
from shop.models import Note

urlpatterns = []

@task
def note_process():
    Note.objects.create(value=os.getpid())
"""


def test_each_process_has_the_settings_and_tasks_of_the_command(shop, start_worker, tmp_path):
    (tmp_path / "urls.py").write_text(URLS)
    (tmp_path / "with_urls.py").write_text("from settings import *\nROOT_URLCONF = 'urls'\n")
    message = Message.json("default", {}, headers={"tanda-job": "urls.note_process"})
    for _ in range(2):
        task_backends["default"].jobs.send_message(message)
    start_worker(
        f"--pythonpath={tmp_path}", "--settings=with_urls", "--processes=1", "--max-jobs=1"
    )
    assert len(set(notes(shop, 2))) == 2
    assert "urls.note_process" in (tmp_path / "log").read_text().splitlines()[0]


def test_call_command_checks_its_options(project):
    with pytest.raises(CommandError, match="--max-jobs needs --processes"):
        call_command("tanda_worker", max_jobs=1)
