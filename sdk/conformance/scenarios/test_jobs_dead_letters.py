"""Named jobs: no send stores a job in a queue that would delete it after a failure."""

import pytest

from suite.checks import has
from suite.jobs import url_of


@pytest.fixture
def classic(broker, name):
    """A queue without a dead-letter target."""
    arguments = {"x-batch-header": "tanda-batch"}
    broker.api(f"queues/%2F/{name}", "PUT", {"durable": True, "arguments": arguments})
    return name


def test_every_kind_of_send_is_refused(jobs, broker, classic):
    jobs.define("a", classic)
    jobs.define("page", f"{classic}-pages")
    entry = {"name": "a", "schedule": "daily", "cron": "@daily", "args": {"text": "x"}}
    batch = {"batch": "b", "items": [{"text": "1"}]}
    for op, arguments in [
        ("send", {"name": "a", "args": {"text": "x"}}),
        ("schedule", entry),
        ("set_schedules", {"application": classic, "schedules": [entry]}),
        ("send_batch", {"name": "a", **batch}),
        ("send_batch", {"name": "page", **batch, "final": {"name": "a", "args": {"text": "x"}}}),
    ]:
        message = jobs.call(op, **arguments).error(retryable=False)["message"]
        assert f"tanda queue update {classic} --dead-letter-queue true" in message
    assert broker.api(f"tanda/queues/{classic}/messages")["messages"] == []
    assert broker.api(f"tanda/queues/{classic}/schedules")["schedules"] == []


@pytest.mark.parametrize(
    "fix", [{"dead-letter-queue": True}, {"dead-letter-exchange": "amq.fanout"}, {"expect-drops": True}]
)
def test_a_sender_with_only_produce_continues_after_the_fix(open_jobs, broker, classic, fix):
    grants = [{"kind": "produce", "pattern": classic}]
    key = broker.api("tanda/keys", "POST", {"name": classic, "grants": grants})["key"]
    jobs = open_jobs(url_of(broker), api_key=key)
    jobs.define("a", classic)
    assert "expect-drops" in jobs.try_send("a").error()["message"]
    broker.api(f"tanda/queues/{classic}/settings", "PATCH", fix)
    jobs.send("a")


def test_a_worker_still_runs_the_stored_jobs(jobs, broker, classic):
    jobs.define("a", classic)
    broker.api(f"tanda/queues/{classic}/settings", "PATCH", {"expect-drops": True})
    jobs.send("a")
    broker.api(f"tanda/queues/{classic}/settings", "PATCH", {"expect-drops": False})
    has(jobs.start("a").run(), name="a")
