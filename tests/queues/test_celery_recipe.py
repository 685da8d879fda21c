"""Runs the files and commands of docs/recipes/celery.md."""

import os
import re
import shlex
import signal
import subprocess
import sys

import pytest

from broker import ROOT
from checks import until
from client import TIMEOUT_S

PAGE = (ROOT / "docs/recipes/celery.md").read_text()
ADDRESS = "127.0.0.1:5672"
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith("CELERY")}


def command(pattern):
    (line,) = re.findall(f"^{pattern}.*", PAGE, re.MULTILINE)
    return shlex.split(line)


@pytest.mark.parametrize(("flag", "running"), [("fairness time", 4), ("max-in-flight-per-key", 2)])
def test_short_tasks_finish_while_no_long_task_does(start_broker, tmp_path, flag, running):
    broker = start_broker()
    assert ADDRESS in PAGE
    for name, code in re.findall(r"```python (\S+)\n(.*?)```", PAGE, re.DOTALL):
        (tmp_path / name).write_text(code.replace(ADDRESS, f"127.0.0.1:{broker.ports['amqp']}"))

    def counts():
        found = broker.api("GET", "queues/celery")["counts"]
        return found["depth"], found["in_flight"]

    broker.tanda(*command(f"tanda .*--{flag}")[1:])
    send = [sys.executable, *command("python ")[1:]]
    subprocess.run(send, cwd=tmp_path, env=ENVIRONMENT, timeout=TIMEOUT_S, check=True)
    until(lambda: counts() == (40, 0), "all tasks are queued")

    log = tmp_path / "worker.log"
    # Without mingle, the worker does not wait a second for other workers.
    work = [sys.executable, "-m", *command("celery "), "--without-mingle", f"--logfile={log}"]
    with subprocess.Popen(work, cwd=tmp_path, env=ENVIRONMENT, process_group=0) as worker:
        try:
            until(lambda: counts() == (20 - running, running), "only the long tasks are left")
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
    assert re.findall("acme|globex", log.read_text()) == ["globex"] * 20
