"""Runs the files and commands of docs/guides/recipes/celery.md."""

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from broker import ROOT
from checks import until
from client import TIMEOUT_S

PAGE = (ROOT / "docs/guides/recipes/celery.md").read_text()
ADDRESS = "127.0.0.1:5672"
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("CELERY")}


def command(pattern, page=PAGE):
    (line,) = re.findall(f"^{pattern}$", page, re.MULTILINE)
    return shlex.split(line)


def save_files(broker, page=PAGE):
    assert ADDRESS in page
    for name, code in re.findall(r"```python (\S+)\n(.*?)```", page, re.DOTALL):
        code = code.replace(ADDRESS, f"127.0.0.1:{broker.ports['amqp']}")
        (broker.directory / name).write_text(code)


def python(broker, *arguments):
    line = [sys.executable, *arguments]
    subprocess.run(line, cwd=broker.directory, env=ENVIRONMENT, timeout=TIMEOUT_S, check=True)


@contextmanager
def worker(broker, *flags, page=PAGE):
    """Runs the page's worker, and yields its log."""
    log = broker.directory / "worker.log"
    log.touch()
    # Without mingle, the worker does not wait a second for other workers.
    line = [sys.executable, "-m", *command("celery .*", page), "--without-mingle", *flags]
    line.append(f"--logfile={log}")
    with subprocess.Popen(line, cwd=broker.directory, env=ENVIRONMENT, process_group=0) as process:
        try:
            yield log
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def counts(broker, *names):
    found = broker.api("GET", "queues/celery")["counts"]
    return tuple(found[it] for it in names or ("depth", "in_flight"))


@pytest.mark.parametrize(("flag", "running"), [("fairness time", 4), ("per-key 2", 2)])
def test_short_tasks_finish_while_no_long_task_does(start_broker, flag, running):
    broker = start_broker()
    save_files(broker)
    broker.tanda(*command(f"tanda .*{flag}")[1:])
    python(broker, *command("python .*")[1:])
    until(lambda: counts(broker) == (40, 0), "all tasks are queued")
    with worker(broker) as log:
        until(lambda: counts(broker) == (20 - running, running), "only the long tasks are left")
    assert re.findall("acme|globex", log.read_text()) == ["globex"] * 20
    types = broker.api("GET", "queues/celery/times")["types"]
    assert [(it["name"], it["completed"]) for it in types] == [("tasks.export", 20)]


PARENT = """
from tasks import app, export

@app.task(name="parent", bind=True)
def parent(self):
    export.apply_async(("child", 0), countdown=1)
    export.apply_async(("never", 0), countdown=3600)
    self.retry(countdown=3600, headers={"replaces": "the tenant"})
"""
SEND = """
from parent import export, parent

for _ in range(2):
    export.apply_async(("never", 0), headers={"tenant": "acme"}, countdown=3600)
parent.apply_async(headers={"tenant": "acme"})
"""


def test_countdowns_hold_no_slot_and_a_task_passes_its_tenant_on(start_broker):
    broker = start_broker()
    save_files(broker)
    (broker.directory / "parent.py").write_text(PARENT)
    broker.tanda(*command("tanda .*--due-header eta")[1:])
    python(broker, "-c", SEND)
    with worker(broker, "--include=parent") as log:
        until(lambda: "exported for child" in log.read_text(), "the short countdown has run")
        until(lambda: counts(broker, "delayed", "in_flight") == (4, 0), "the broker has the rest")
    assert counts(broker, "active_fairness_keys") == (1,)
