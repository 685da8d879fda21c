"""Named jobs: the requests and the unconfirmed sends of a call with many jobs."""

import pytest

from suite.checks import has, until
from suite.jobs import url_of

BATCH_WINDOW = 1024


def items(count):
    return [{"text": str(it)} for it in range(count)]


def send_many(jobs, count):
    results = jobs.call("send_many", items=[{"name": "a", "args": it} for it in items(count)]).ok()["results"]
    assert [it for it in results if "error" in it] == []


def send_batch(jobs, count):
    jobs.call("send_batch", name="a", batch="doc", items=items(count)).ok()


@pytest.mark.parametrize("send", [send_many, send_batch])
def test_the_jobs_share_the_creation_of_their_queue(open_jobs, connect, broker, name, send):
    proxy = connect.proxy(broker, {"tcp": "http"})
    requests = []
    proxy.on_request = requests.append
    jobs = open_jobs(url_of(proxy.port))
    jobs.define("a", name)
    send(jobs, 300)
    broker.wait_for(name, depth=300)
    assert sum(f"/{name}/settings ".encode() in it for it in requests) == 1
    # One read finds no queue, and another follows the creation. A client repeats a slow read.
    assert sum(f"/{name}/job-settings ".encode() in it for it in requests) <= 8


def test_a_batch_has_a_limited_number_of_unconfirmed_jobs(open_jobs, connect, broker, name):
    if connect.driver.sdk.startswith("python"):
        pytest.skip("Python limits the unconfirmed sends of its connection instead")
    proxy = connect.proxy(broker, {"tcp": "fila"})
    jobs = open_jobs(url_of(broker), addresses=[f"127.0.0.1:{proxy.port}"])
    jobs.define("a", name)
    jobs.send("a")
    before, count = proxy.request_bytes, 4 * BATCH_WINDOW
    proxy.passes_replies.clear()
    reply = jobs.call("send_batch", name="a", batch="doc", items=items(count))
    until(lambda: proxy.request_bytes > before, "the client sends jobs")
    reply.assert_pending()
    unconfirmed_bytes = proxy.request_bytes - before
    proxy.passes_replies.set()
    reply.ok()
    assert unconfirmed_bytes / (proxy.request_bytes - before) < 1.1 * BATCH_WINDOW / count
    has(
        jobs.call("batch_counts", name="a", batch="doc", tenant="").ok()["batch"], state="closed", total=count
    )


def test_a_repeated_batch_stores_only_the_missing_jobs_of_each_window(jobs, name):
    jobs.define("a", name)
    for count in BATCH_WINDOW + 1, 2 * BATCH_WINDOW + 1:
        jobs.call("send_batch", name="a", batch="doc", items=items(count), keyed=True).ok()
        has(jobs.call("batch_counts", name="a", batch="doc", tenant="").ok()["batch"], total=count)
