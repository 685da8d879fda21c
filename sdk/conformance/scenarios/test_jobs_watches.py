"""Named jobs: progress, and watches of a job's report."""

import time

import pytest

from suite.checks import LONG_MS, has, until
from suite.jobs import url_of

PROGRESS_BYTES_MAX = 1024
RENEWALS_PER_S_MAX = 10


@pytest.mark.also_fake
def test_a_watch_follows_a_job_to_its_result(jobs, name):
    jobs.define("a", name, returns=True)
    handle = jobs.track("a")
    watch = jobs.watch(handle)
    watch.wait_for(state="waiting")
    worker = jobs.start("a")
    run = worker.next()
    watch.wait_for(state="running")
    for page in 1, 2:
        worker.progress(run, page=page, title="é").ok()
        watch.wait_for(state="running", progress={"page": page, "title": "é"})
    has(jobs.inspect(handle), state="running", progress={"page": 2, "title": "é"})
    worker.finish(run, result="done")
    has(watch.end(), state="completed", result="done")

    for ended, state in [(handle, "completed"), (handle + "0", "unknown")]:
        late = jobs.watch(ended)
        has(late.end(), state=state)
        assert len(late.reports()) == 1


@pytest.mark.also_fake
def test_progress_has_a_limit_and_needs_a_tracked_job(jobs, name):
    jobs.define("a", name)
    handle = jobs.track("a")
    jobs.send("a", idempotency_key="k")
    worker = jobs.start("a")
    run = worker.next()
    largest = "x" * (PROGRESS_BYTES_MAX - len('{"t":""}'))
    worker.progress(run, t=largest).ok()
    assert "1025" in worker.progress(run, t=largest + "x").error()["message"].replace(",", "")
    jobs.watch(handle).wait_for(progress={"t": largest})
    worker.finish(run)

    worker.progress(worker.next(), page=1).ok()
    untracked = jobs.call("handle_of", name="a", idempotency_key="k").ok()["handle"]
    has(jobs.inspect(untracked), state="running", progress=None)


def test_progress_is_sent_at_a_limited_rate_and_a_new_attempt_clears_it(jobs, name):
    jobs.define("a", name, backoff={"initial_ms": 1, "max_ms": 1})
    handle = jobs.track("a")
    watch = jobs.watch(handle)
    worker = jobs.start("a")
    run, began = worker.next(), time.monotonic()
    for page in range(50):
        worker.progress(run, page=page).ok()
    watch.wait_for(progress={"page": 49})
    seen = [it["progress"]["page"] for it in watch.reports() if it.get("progress")]
    assert seen == sorted(seen)
    assert len(seen) <= 2 + RENEWALS_PER_S_MAX * (time.monotonic() - began)
    worker.finish(run, error="again")
    has(worker.next(), attempt=2)
    has(jobs.inspect(handle), state="running", progress=None, error=None)


def test_all_watches_of_a_client_share_one_connection_and_never_poll(jobs, open_jobs, http_proxy, name):
    jobs.define("a", name, returns=True)
    handles = [jobs.track("a") for _ in range(4)]
    remote = open_jobs(url_of(http_proxy.port))
    watches = [remote.watch(it) for it in handles * 2]
    for watch in watches:
        watch.wait_for(state="waiting")
    before = http_proxy.request_bytes
    watches[0].reply.assert_pending()
    assert http_proxy.request_bytes == before

    results = [remote.result(it) for it in handles]
    waits = [remote.call("wait", handle=it, timeout_ms=LONG_MS) for it in handles]
    # Its end must not end the other watches of that job.
    has(remote.result(handles[0], timeout_ms=20).ok(), timed_out=True)
    worker = jobs.start("a")
    for number, _ in enumerate(handles):
        worker.run(result=number)
    assert [it.end()["result"] for it in watches] == [0, 1, 2, 3] * 2
    assert [it.ok()["result"] for it in results] == [0, 1, 2, 3]
    assert {it.ok()["state"] for it in waits} == {"completed"}
    assert http_proxy.accepted == 1

    unfinished = remote.watch(jobs.track("a", delay_ms=LONG_MS))
    unfinished.wait_for(state="waiting")
    remote.close().ok()
    unfinished.reply.outcome()
    until(lambda: http_proxy.connections == 0, "the client closes its connection")


@pytest.mark.parametrize("outage", ["cut", "restart"])
def test_progress_and_watches_outlast_an_outage(open_jobs, broker, http_proxy, name, outage):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"visibility-timeout": LONG_MS})
    jobs = open_jobs(url_of(http_proxy.port))
    jobs.define("a", name, returns=True)
    ended, running = jobs.track("a"), jobs.track("a")
    delayed = jobs.track("a", delay_ms=LONG_MS)
    worker = jobs.start("a")
    worker.run(result="stored")
    jobs.wait_for(ended, "completed")
    run = worker.next()
    worker.progress(run, page=1).ok()
    watch, unchanged = jobs.watch(running), jobs.watch(delayed)
    watch.wait_for(progress={"page": 1})
    unchanged.wait_for(state="waiting")

    http_proxy.take_down()
    if outage == "restart":
        broker.restart()
    else:
        worker.progress(run, page=2).ok()
    http_proxy.is_up = True
    has(jobs.result(ended).ok(), result="stored")
    latest = {"page": 1 if outage == "restart" else 2}
    until(lambda: jobs.inspect(running).get("progress") == latest, "the worker repeats its progress")
    worker.finish(run, result="late")
    has(watch.end(), state="completed", result="late")
    assert jobs.cancel(delayed)
    unchanged.end()
    assert [it["state"] for it in unchanged.reports()] == ["waiting", "cancelled"]


def test_a_watch_uses_the_hosts_and_the_tls_of_its_client(
    jobs, open_jobs, connect, broker, certificates, name
):
    jobs.define("a", name)
    handle = jobs.track("a")
    down = connect.proxy(broker, {"tcp": "http-tls"})
    down.take_down()
    url = url_of(down.port, broker.ports["http-tls"]).replace("http", "https")
    watch = open_jobs(url, tls={"ca": certificates.ca}).watch(handle)
    watch.wait_for(state="waiting")
    jobs.start("a").run()
    has(watch.end(), state="completed")


@pytest.mark.smoke
def test_progress_and_watches_follow_a_change_of_leader(open_jobs, cluster, name):
    first, second, third = cluster.nodes
    first.api(f"tanda/queues/{name}/settings", "POST", {"visibility-timeout": LONG_MS})
    cluster.place(name, first)
    jobs, watcher = open_jobs(url_of(first)), open_jobs(url_of(third))
    jobs.define("a", name, returns=True)
    handle = jobs.track("a")
    worker = jobs.start("a")
    run = worker.next()
    worker.progress(run, page=1).ok()
    watch = watcher.watch(handle)
    watch.wait_for(progress={"page": 1})
    cluster.place(name, second)
    worker.progress(run, page=2).ok()
    watch.wait_for(progress={"page": 2})
    worker.finish(run, result="done")
    has(watch.end(), state="completed", result="done")
