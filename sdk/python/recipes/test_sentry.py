"""The recipe for Sentry, with Sentry's SDK and a local server that records its events."""

import gzip
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest
from demo.process import Process, wait_until
from sentry_sdk.envelope import Envelope

import tanda

ATTEMPTS = 3


@pytest.fixture
def events(monkeypatch):
    received = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            body = gzip.decompress(self.rfile.read(int(self.headers["Content-Length"])))
            if event := Envelope.deserialize(body).get_event():
                received.append(event)
            self.send_response_only(200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        monkeypatch.setenv("SENTRY_DSN", f"http://key@127.0.0.1:{server.server_port}/1")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        yield received
        server.shutdown()


def test_each_failure_arrives_with_only_its_own_user(broker_url, events, block, tmp_path):
    (tmp_path / "reporting.py").write_text(block("sentry.md", "class ReportToSentry"))
    (tmp_path / "worker.py").write_text(block("sentry.md", "def charge"))
    # There are more failures than the log's rate limit, and more jobs than threads.
    users = {f"tenant-{it}": None if it % 2 else f"user-{it}" for it in range(10)}
    with tanda.Jobs() as jobs:
        jobs.management.ensure_queue("billing", {"max-attempts": 10, "retry-initial-ms": 1})
        charge = jobs.define("charge", queue="billing")(lambda job, user: None)
        ids = {it: str(charge.options(tenant=it).send(user).id) for it, user in users.items()}

    worker = Process([sys.executable, "worker.py"], tmp_path / "worker.log", cwd=tmp_path)
    try:
        wait_until(lambda: worker.check() or len(events) >= ATTEMPTS * len(users), "all arrive")
    finally:
        assert worker.stop() == 0

    runs = sorted((it["contexts"]["job"]["id"], it["contexts"]["job"]["attempt"]) for it in events)
    assert runs == sorted((it, run + 1) for it in ids.values() for run in range(ATTEMPTS))
    for event in events:
        assert event["tags"]["job"] == "charge"
        assert event["exception"]["values"][0]["type"] == "ConnectionError"
        assert event.get("user", {}).get("id") == users[event["tags"]["tenant"]]


SLOW = """
import asyncio, sys
import sentry_sdk, tanda
from reporting import ReportToSentry

sentry_sdk.init()
kind = sys.argv[1]
jobs = getattr(tanda, kind)(middleware=[ReportToSentry()])
if kind == "Jobs":
    jobs.define("slow", queue=kind, attempts=1)(lambda job: job.delivery.cancelled.wait())
    jobs.run(timeout=1)
else:
    jobs.define("slow", queue=kind, attempts=1)(lambda job: asyncio.Event().wait())
    asyncio.run(jobs.run(timeout=1))
"""


@pytest.mark.parametrize("kind", ["Jobs", "AsyncJobs"])
def test_a_timeout_arrives(
    broker_url: str, events: Any, block: Any, tmp_path: Path, kind: str
) -> None:
    (tmp_path / "reporting.py").write_text(block("sentry.md", "class ReportToSentry"))
    with tanda.Jobs() as jobs:
        jobs.define("slow", queue=kind)(lambda job: None).send()

    worker = Process([sys.executable, "-c", SLOW, kind], tmp_path / "worker.log", cwd=tmp_path)
    try:
        wait_until(lambda: worker.check() or events, "the event arrives")
    finally:
        assert worker.stop() == 0
    assert [it["tags"]["job"] for it in events] == ["slow"]
