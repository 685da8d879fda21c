"""Runs the commands of docs/guides/recipes/documents.md against a mock of the model's API."""

import os
import re
import shlex
import threading
import time

import pytest
import tanda

from broker import ROOT
from checks import until

PAGE = (ROOT / "docs/guides/recipes/documents.md").read_text()
LIMIT = 200_000
WINDOW_S = 60
# The tenants' pages have different sizes, so equal turns would give unequal tokens.
PAGE_TOKENS = {"acme": 700, "b": 400, "c": 900, "d": 1500, "e": 2500}
# More than one window is a benchmark, since it depends on the machine's delays.
WINDOWS = int(os.environ.get("TANDA_RECIPE_WINDOWS", "1"))


class Api:
    def __init__(self):
        self.calls = []
        self.refused = 0
        self._lock = threading.Lock()

    def call(self, tenant, tokens):
        with self._lock:
            now = time.monotonic()
            if self.tokens(since=now - WINDOW_S) + tokens > LIMIT:
                self.refused += 1
            else:
                self.calls.append((now, tenant, tokens))

    def tokens(self, tenant=None, since=0):
        return sum(n for at, key, n in self.calls if at > since and tenant in (None, key))


@pytest.mark.parametrize("shards", [1, 2])
def test_tenants_share_the_tokens_by_weight_within_the_limit(start_broker, shards):
    broker = start_broker(f"--shards={shards}")
    api = Api()
    jobs = tanda.Jobs(f"http://127.0.0.1:{broker.ports['http']}")
    # Lower limits would decide the shares, because the mock answers at once.
    jobs.queue("parts", rate=tanda.Rate(1000, per=1, each="tenant"))

    @jobs.define("summarize", queue="parts")
    def summarize(job: tanda.Job) -> None:
        api.call(job.tenant, PAGE_TOKENS[job.tenant])

    with jobs:
        jobs.apply_queues()
        for line in re.findall("^tanda (.*)", PAGE, re.MULTILINE):
            broker.tanda(*shlex.split(line))
        jobs.apply_queues()
        for tenant, tokens in PAGE_TOKENS.items():
            page = summarize.options(tenant=tenant, cost=tokens)
            jobs.send_many(page.message() for _ in range(WINDOWS * LIMIT // tokens))
        with jobs.start(concurrency=16):
            if WINDOWS > 1:
                time.sleep(WINDOWS * WINDOW_S)
            until(lambda: api.tokens() >= 0.9 * WINDOWS * LIMIT, "90% of the limit is used")
            until(lambda: is_at_rest(broker), "the throttle holds back the other jobs")
    share = api.tokens("acme") / api.tokens()
    seconds = api.calls[-1][0] - api.calls[0][0] + WINDOW_S
    print(f"{api.tokens() * WINDOW_S / seconds / LIMIT:.1%} of the limit, {share:.1%} for acme")
    assert api.refused == 0
    assert 0.45 <= share <= 0.55


def is_at_rest(broker):
    is_full = broker.api("GET", "throttles/tokens")["buckets_at_limit"] == 1
    return is_full and broker.api("GET", "queues/parts")["counts"]["in_flight"] == 0
