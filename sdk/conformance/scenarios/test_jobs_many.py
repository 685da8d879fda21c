"""Named jobs: one call sends many, and says which were stored."""

import pytest

from suite.checks import has
from suite.jobs import url_of

WINDOW = 256


def item(number, name="a", **options):
    return {"name": name, "args": {"text": str(number)}, "idempotency_key": str(number), **options}


def send_many(jobs, items):
    return jobs.call("send_many", items=items).ok()["results"]


def waiting(jobs):
    return {it["id"]: it for it in jobs.call("list", name="a", state="waiting").ok()["jobs"]}


@pytest.mark.also_fake
def test_each_job_has_its_own_options_and_result(jobs, name):
    jobs.define("a", name)
    assert send_many(jobs, []) == []
    items = [item(it, tenant=f"t{it % 3}") for it in range(2 * WINDOW + 1)]
    first = send_many(jobs, items[:5])
    results = send_many(jobs, items)
    assert [it["ok"]["duplicate"] for it in results] == [it < 5 for it in range(len(items))]
    found = waiting(jobs)
    for result, given in zip(first, items[:5], strict=True):
        has(found[result["ok"]["id"]], tenant=given["tenant"])
        has(found[result["ok"]["id"]]["args"], **given["args"])


def test_the_call_stops_after_the_window_of_a_failure(jobs, broker, name):
    broker.api(f"tanda/queues/{name}-plain/settings", "POST", {})
    jobs.define("a", name)
    jobs.define("refused", f"{name}-plain", unique=True)
    items = [item(it) for it in range(3 * WINDOW)]
    results = send_many(jobs, [*items[:300], item(300, "refused"), *items[301:]])
    assert [index for index, it in enumerate(results) if "error" in it] == [300]
    assert len(results) == 2 * WINDOW
    is_stored = [it["ok"]["duplicate"] for it in send_many(jobs, items)]
    assert is_stored == [it != 300 and it < 2 * WINDOW for it in range(len(items))]


def test_each_job_passes_through_the_middleware_once(open_jobs, broker, name):
    jobs = open_jobs(url_of(broker), middleware=True, middleware_tenant="acme")
    jobs.define("a", name)
    send_many(jobs, [item(1), item(2, tenant="other")])
    found = broker.api(f"tanda/queues/{name}/messages")["messages"]
    assert [(it["fairness_key"], it["headers"]["seen"]) for it in found] == [("acme", "ab")] * 2


def test_a_deleted_queue_is_created_again(jobs, broker, name):
    jobs.define("a", name)
    send_many(jobs, [item(0)])
    broker.api(f"queues/%2F/{name}", "DELETE")
    results = send_many(jobs, [item(1), item(2)])
    assert {it["ok"]["id"] for it in results} == waiting(jobs).keys()
