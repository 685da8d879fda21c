"""Two runs of one unique job never overlap while the first one's worker lives."""

import time

import pytest

from suite.checks import QUIET_S
from suite.jobs import url_of

AT_ONCE = {"initial_ms": 1, "max_ms": 1}


@pytest.mark.except_sdk("rust")  # The worker drops the future of a cancelled handler.
def test_a_timed_out_job_keeps_its_lease_until_its_handler_returns(jobs, open_jobs, broker, name):
    other = open_jobs(url_of(broker))
    jobs.define("scan", name, unique=True, timeout_ms=20, backoff=AT_ONCE)
    other.define("scan", name, unique=True)
    jobs.send("scan")
    broker.api(f"tanda/queues/{name}/settings", "PATCH", {"visibility-timeout": 1000})
    worker = jobs.start("scan", ignore_cancel=True)
    first = worker.next()
    second = other.start("scan")
    time.sleep(1 + QUIET_S)
    assert (len(worker.runs()), second.runs()) == (1, [])
    stopping = jobs.driver.call("jobs.stop", worker=worker.handle)
    worker.finish(first)
    stopping.ok()
    assert second.run()["attempt"] == 2


@pytest.mark.except_sdk("rust")  # The worker drops the future of a cancelled handler.
def test_a_successor_waits_for_a_handler_that_has_lost_its_lease(jobs, broker, name):
    jobs.define("scan", name, unique=True)
    handle = jobs.send("scan", track=True)["handle"]
    worker = jobs.start("scan", concurrency=3, ignore_cancel=True)
    first = worker.next()
    jobs.call("cancel", handle=handle, force=True).ok()
    jobs.send("scan")
    jobs.send("scan", "another key")
    assert worker.run()["args"]["text"] == "another key"
    time.sleep(QUIET_S)
    assert len(worker.runs()) == 2
    worker.finish(first)
    assert worker.run()["attempt"] == 1
    broker.wait_for(name, depth=0, in_flight=0)
