"""Runs the files and commands of docs/guides/recipes/documents.md against a mock LLM API."""

import json
import os
import re
import runpy
import shlex
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from tanda import fila
from tanda.management import Management

from broker import ROOT
from checks import until

PAGE = (ROOT / "docs/guides/recipes/documents.md").read_text()
LIMIT = 200_000
WINDOW_S = 60
# The tenants' pages have different sizes, so equal turns would give unequal tokens.
PAGE_TOKENS = {"acme": 700, "b": 400, "c": 900, "d": 1500, "e": 2500}
# More than one window is a benchmark, since it depends on the machine's delays.
WINDOWS = int(os.environ.get("TANDA_RECIPE_WINDOWS", "1"))


class Api(HTTPServer):
    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Call)
        self.calls = []
        self.refused = 0

    def tokens(self, tenant=None, since=0):
        return sum(n for at, key, n in self.calls if at > since and tenant in (None, key))


class Call(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        tokens = len(request["prompt"]) // 4 + request["max_tokens"]
        word = request["prompt"].split()[0]
        now = time.monotonic()
        if self.server.tokens(since=now - WINDOW_S) + tokens > LIMIT:
            self.server.refused += 1
            self.send_error(429)
            return
        self.server.calls.append((now, word, tokens))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(word.upper().encode())

    def log_message(self, *_):
        pass


class Service:
    def __init__(self, broker, client):
        self.broker = broker
        self.client = client
        self.manage = Management(f"http://127.0.0.1:{self.broker.ports['http']}")
        for line in re.findall("^tanda (.*)", PAGE.replace("\\\n", ""), re.MULTILINE):
            self.broker.tanda(*shlex.split(line))
        for name, code in re.findall(r"```python (\S+)\n(.*?)```", PAGE, re.DOTALL):
            (self.broker.directory / name).write_text(code)
        self.uploads = runpy.run_path(str(self.broker.directory / "uploads.py"))

    def start(self, *arguments):
        self.uploads["start"](self.client, self.manage, *arguments)

    def progress(self, *arguments):
        return self.uploads["progress"](self.manage, *arguments)

    @contextmanager
    def worker(self):
        with Api() as api:
            threading.Thread(target=api.serve_forever, daemon=True).start()
            environment = {
                "LLM_URL": f"http://127.0.0.1:{api.server_port}",
                "TANDA_ADDR": f"127.0.0.1:{self.broker.ports['fila']}",
                "PYTHONPATH": str(ROOT / "sdk/python/src"),
            }
            line = [sys.executable, "-B", "worker.py"]
            with subprocess.Popen(line, cwd=self.broker.directory, env=environment) as process:
                try:
                    yield api
                finally:
                    process.kill()
                    api.shutdown()


@pytest.fixture(params=[1, 2], ids=["one shard", "two shards"])
def service(request, start_broker):
    broker = start_broker(f"--shards={request.param}")
    with fila.Client(f"127.0.0.1:{broker.ports['fila']}") as client:
        yield Service(broker, client)


def test_tenants_share_the_tokens_by_weight_within_the_limit(service):
    for tenant, tokens in PAGE_TOKENS.items():
        pages = [tenant.ljust(4 * tokens)] * (WINDOWS * LIMIT // tokens)
        service.start(tenant, f"upload-{tenant}", pages)
    with service.worker() as api:
        if WINDOWS > 1:
            time.sleep(WINDOWS * WINDOW_S)
        until(lambda: api.tokens() >= 0.9 * WINDOWS * LIMIT, "90% of the limit is used")
        until(lambda: is_at_rest(service.broker), "the throttle holds back the other jobs")
    share = api.tokens("acme") / api.tokens()
    seconds = api.calls[-1][0] - api.calls[0][0] + WINDOW_S
    print(f"{api.tokens() * WINDOW_S / seconds / LIMIT:.1%} of the limit, {share:.1%} for acme")
    assert api.refused == 0
    assert 0.45 <= share <= 0.55


def is_at_rest(broker):
    is_full = broker.api("GET", "throttles/tokens")["buckets_at_limit"] == 1
    return is_full and broker.api("GET", "queues/pages")["counts"]["in_flight"] == 0


def test_an_upload_is_assembled_unless_its_user_cancels_it(service):
    for upload in ["dropped", "kept", "kept"]:
        service.start("b", upload, ["one", "two", "three"])
    service.uploads["cancel"](service.manage, "b", "dropped")
    service.manage.cancel("pages", "kept/1", by="idempotency_key", fairness_key="b")
    assert service.progress("b", "kept") == "closed: 1 of 3"
    result = service.broker.directory / "kept.txt"
    with service.worker() as api:
        until(lambda: result.exists() and result.read_text(), "the upload is assembled")
    assert result.read_text() == "ONE\n(missing)\nTHREE"
    assert len(api.calls) == 2
    assert service.progress("b", "kept") == "finished: 3 of 3"
    assert service.progress("b", "dropped") == "cancelled: 3 of 3"
    assert not list(service.broker.directory.glob("dropped.*"))
