"""Named jobs: waiting for the final state of a tracked job."""

import pytest

from suite.checks import LONG_MS, has, now_ms, until
from suite.jobs import url_of


def wait(jobs, handle, timeout_ms=LONG_MS):
    return jobs.call("wait", handle=handle, timeout_ms=timeout_ms)


def test_a_wait_returns_the_state_after_the_last_attempt(jobs, name):
    jobs.define("a", name, attempts=2, backoff={"initial_ms": 1, "max_ms": 1})
    completed, failed = (jobs.send("a", it, track=True)["handle"] for it in "12")
    cancelled = jobs.send("a", track=True, delay_ms=LONG_MS)["handle"]
    waits = {"completed": wait(jobs, completed), "failed": wait(jobs, failed)}
    waits["cancelled"] = wait(jobs, cancelled)
    worker = jobs.start("a", concurrency=2)
    runs = sorted((worker.next() for _ in range(2)), key=lambda it: it["args"]["text"])
    worker.finish(runs[0], error="once")
    retry = worker.next()
    waits["completed"].assert_pending()
    worker.finish(retry)
    worker.finish(runs[1], error="for good", permanent=True)
    jobs.call("cancel", handle=cancelled).ok()
    for state, reply in waits.items():
        has(reply.ok(), state=state, timed_out=False)
    has(wait(jobs, completed + "0").ok(), state="unknown")
    assert "nonsense" in wait(jobs, "nonsense").error()["message"]


@pytest.mark.also_fake
def test_a_wait_ends_with_its_job(jobs, name):
    jobs.define("a", name)
    handles = {state: jobs.track("a") for state in ("completed", "failed", "cancelled")}
    waits = {state: wait(jobs, it) for state, it in handles.items()}
    assert jobs.cancel(handles["cancelled"])
    worker = jobs.start("a")
    worker.run()
    worker.run(error="for good", permanent=True)
    for state, reply in waits.items():
        has(reply.ok(), state=state, timed_out=False)


@pytest.mark.also_fake
def test_a_wait_says_that_its_time_has_passed(jobs, name):
    jobs.define("a", name)
    handle, began = jobs.send("a", track=True)["handle"], now_ms()
    has(wait(jobs, handle, 100).ok(), timed_out=True, state=None)
    assert now_ms() - began >= 99
    assert jobs.state(handle) == "waiting"


def test_a_wait_outlasts_an_outage(jobs, open_jobs, http_proxy, name):
    jobs.define("a", name)
    handle = jobs.send("a", track=True)["handle"]
    remote = open_jobs(url_of(http_proxy.port))
    waiting = wait(remote, handle)
    until(lambda: http_proxy.accepted, "the wait connects")
    http_proxy.take_down()
    has(wait(remote, handle, 100).ok(), timed_out=True)
    waiting.assert_pending()
    jobs.start("a").run()
    http_proxy.is_up = True
    has(waiting.ok(), state="completed")


def test_a_silent_broker_does_not_prolong_a_wait(jobs, open_jobs, http_proxy, name):
    jobs.define("a", name)
    handle = jobs.send("a", track=True)["handle"]
    http_proxy.drops_replies = True
    # A request has 10 s or more.
    has(wait(open_jobs(url_of(http_proxy.port)), handle, 50).ok(timeout_s=8), timed_out=True)
    http_proxy.take_down()


def test_a_wait_ends_with_a_lasting_error(jobs, open_jobs, broker, name):
    jobs.define("a", name)
    handle = jobs.send("a", track=True)["handle"]
    wait(open_jobs(url_of(broker), api_key="a-wrong-key"), handle).error("http", status=401)
