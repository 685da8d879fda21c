"""Named jobs with a broker that has no reports yet, or no connections for watches."""

import pytest

from suite.checks import LONG_MS, has
from suite.jobs import url_of
from suite.older_broker import older_broker

ITEMS = [{"text": "1"}]
FINAL = {"name": "a", "args": {"text": "all"}}


def fila_address(broker):
    return [f"127.0.0.1:{broker.ports['fila']}"]


def assert_tracking_works(jobs, name):
    jobs.define("a", name)
    completed, failed, cancelled = (jobs.track("a", tenant="t") for _ in range(3))
    assert [jobs.state(completed), jobs.state(completed + "0")] == ["waiting", "unknown"]
    waits = [jobs.call("wait", handle=it, timeout_ms=LONG_MS) for it in (completed, failed, cancelled)]
    assert [jobs.cancel(cancelled), jobs.cancel(cancelled)] == [True, False]
    worker = jobs.start("a")
    worker.run()
    worker.run(error="no", permanent=True)
    assert [it.ok()["state"] for it in waits] == ["completed", "failed", "cancelled"]


@pytest.mark.parametrize(("status", "code"), [(404, "not_found"), (409, "needs_finalize")])
def test_tracking_works_before_the_upgrade(open_jobs, broker, name, status, code):
    with older_broker(broker, status, code) as url:
        jobs = open_jobs(url, addresses=fila_address(broker))
        assert_tracking_works(jobs, name)
        jobs.close().ok()


def test_tracking_and_results_work_without_http_upgrades(open_jobs, broker_without_upgrades, name):
    broker = broker_without_upgrades
    jobs = open_jobs(url_of(broker), api_key=None, addresses=fila_address(broker))
    assert_tracking_works(jobs, name)
    jobs.define("b", f"{name}-b", returns=True)
    result = jobs.result(jobs.track("b"))
    jobs.start("b").run(result=7)
    has(result.ok(), result=7)


def test_a_send_that_an_older_broker_would_not_honour_is_refused(open_jobs, broker, name):
    with older_broker(broker, 404, "not_found") as url:
        jobs = open_jobs(url, addresses=fila_address(broker))
        jobs.define("a", name)
        jobs.define("notify", name, takes_dead_letter=True)
        jobs.define("guarded", name, on_dead_letter="notify")
        for reply in (
            jobs.try_send("guarded"),
            jobs.call("send_batch", name="a", batch="b", items=ITEMS, final=FINAL),
        ):
            message = reply.error(retryable=False)["message"]
            assert all(it in message for it in ("upgrade", "finalize")), message
        assert broker.api(f"tanda/queues/{name}/messages")["messages"] == []
        jobs.call("send_batch", name="a", batch="b", items=ITEMS, final=FINAL | {"always": True}).ok()
        jobs.close().ok()
