"""Runs the guide to named jobs as one program."""

import subprocess
import sys
from pathlib import Path

from broker import ENVIRONMENT, LISTENERS, ROOT, Broker
from client import TIMEOUT_S
from pages import BLOCKS, RUN

PAGE = [it for it in BLOCKS if it.page == "guides/named-jobs.md"]
RUN.update(PAGE)
WORKER = """
import time
handles = [scan.options(track=True).send(library="photos").handle]
handles.append(resize.options(tenant="acme", track=True).send(asset="last", width=1).handle)
jobs.start(concurrency=1)
while any(jobs.status(it) != "completed" for it in handles):
    time.sleep(0.01)
jobs.close()
"""


class JobBroker(Broker):
    listeners = (*(it for it in LISTENERS if it != "--no-fila"), "--fila=127.0.0.1:0")


def test_the_samples_send_track_and_run_jobs(tmp_path: Path) -> None:
    broker = JobBroker(tmp_path)
    try:
        broker.wait_until_ready()
        url = f"http://127.0.0.1:{broker.ports['http']}"
        env = ENVIRONMENT | {"TANDA_URL": url, "PYTHONPATH": str(ROOT / "sdk/python/src")}
        program = "\n".join([*(it.text for it in PAGE), WORKER])
        output = subprocess.check_output(
            [sys.executable, "-c", program], env=env, text=True, timeout=3 * TIMEOUT_S
        )
    finally:
        broker.remove()
    for line in ["a3 to 100", "resizing a1 to 200 for acme", "scanning photos"]:
        assert line in output
    assert "a2" not in output
