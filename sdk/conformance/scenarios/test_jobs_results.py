"""Named jobs: the result and the error of a tracked job, and who may read them."""

import pytest

from suite.checks import LONG_MS, has, until
from suite.jobs import url_of

RESULT_BYTES_MAX = 65_536
ERROR_BYTES_MAX = 1024


@pytest.mark.also_fake
def test_a_result_is_the_return_value_of_the_handler(jobs, name):
    jobs.define("a", name, returns=True)
    jobs.define("without", name)
    worker = jobs.start("a", "without")
    for value in [{"é": [1, 0.5, None, 'a"\n']}, [], "", 0, False, None]:
        handle = jobs.track("a")
        waiting = jobs.result(handle)
        worker.run(result=value)
        for report in waiting.ok(), jobs.result(handle, name="a").ok(), jobs.inspect(handle):
            assert (report.get("result"), type(report.get("result"))) == (value, type(value))
    handle = jobs.track("without")
    worker.run()
    assert jobs.result(handle).ok().get("result") is None
    has(jobs.inspect(handle), state="completed", progress=None, parts=None, error=None)


@pytest.mark.also_fake
def test_a_job_completes_without_a_result_that_cannot_travel(jobs, name):
    jobs.define("a", name, returns=True)
    largest = "x" * (RESULT_BYTES_MAX - len('""'))
    handle = jobs.track("a")
    worker = jobs.start("a")
    worker.run(result=largest)
    assert jobs.result(handle).ok()["result"] == largest
    for outcome in (
        {"result": largest + "x"},
        {"result": "é" * (RESULT_BYTES_MAX // 2)},
        {"unencodable": True},
    ):
        handle = jobs.track("a")
        worker.run(**outcome)
        message = jobs.result(handle).error("no_result")["message"]
        assert not any(it * 10 in message for it in "xé"), "the error quotes the result"
        assert "unencodable" in outcome or "65" in message or "64 KiB" in message, message
        has(jobs.inspect(handle), state="completed", result=None)


@pytest.mark.also_fake
def test_the_return_value_of_an_untracked_job_is_ignored(jobs, name):
    jobs.define("a", name, returns=True)
    worker = jobs.start("a")
    for key, outcome in [("plain", {"result": "private"}), ("odd", {"unencodable": True})]:
        jobs.send("a", idempotency_key=key)
        worker.run(**outcome)
        handle = jobs.call("handle_of", name="a", idempotency_key=key).ok()["handle"]
        jobs.wait_for(handle, "completed")
        jobs.result(handle).error("no_result")


@pytest.mark.also_fake
def test_each_other_end_has_its_own_error(jobs, name):
    jobs.define("a", name, returns=True)
    failed, cancelled = jobs.track("a"), jobs.track("a")
    has(jobs.result(failed, timeout_ms=20).ok(), timed_out=True)
    waiting = jobs.result(cancelled)
    assert jobs.cancel(cancelled)
    waiting.error("job_cancelled")
    jobs.start("a").run(error="row 7 has no date " + "é" * ERROR_BYTES_MAX, permanent=True)
    assert "row 7 has no date" in jobs.result(failed).error("job_failed")["message"]
    report = jobs.inspect(failed)
    has(report, state="failed", result=None)
    assert "row 7 has no date" in report["error"]
    assert len(report["error"].encode()) <= ERROR_BYTES_MAX
    jobs.result(failed + "0").error("no_result")
    has(jobs.inspect(failed + "0"), state="unknown")


@pytest.mark.also_fake
def test_a_running_job_is_cancelled_only_by_force(jobs, broker, name):
    jobs.define("a", name, returns=True)
    handle = jobs.track("a")
    worker = jobs.start("a", ignore_cancel=True)
    run = worker.next()
    jobs.call("cancel", handle=handle).error("http", "message_leased")
    assert [jobs.cancel(handle, force=True) for _ in range(2)] == [True, False]
    worker.finish(run, result="late")
    worker.assert_done(broker)
    has(jobs.inspect(handle), state="cancelled", result=None)


@pytest.mark.also_fake
def test_a_handle_follows_from_the_key_and_the_final_tenant(open_jobs, broker, name):
    jobs = open_jobs(url_of(broker), middleware_tenant="acmé")
    jobs.define("a", name, returns=True)
    key = "a/b?c%2F #:é"
    handle = jobs.call("handle_of", name="a", idempotency_key=key, tenant="acmé").ok()["handle"]
    has(jobs.inspect(handle), state="unknown")
    options = {"tenant": "other", "idempotency_key": key, "track": True}
    message = jobs.call("prepare", name="a", args={"text": "x"}, **options).ok()
    assert handle == f"{len(name)}:{name}:{message['headers']['tanda-track']}"
    assert message["headers"]["tanda-track"] == message["idempotency_key"]
    jobs.call("send_message", message=message).ok()
    has(jobs.send("a", **options), handle=handle, duplicate=True)
    jobs.start("a").run(result=7)
    has(jobs.result(handle).ok(), result=7)


@pytest.mark.also_fake
def test_an_application_cannot_set_the_headers_of_reports(jobs, name):
    jobs.define("a", name)
    for header in "tanda-track", "tanda-on-dead-letter", "tanda-continued":
        assert header in jobs.try_send("a", headers={header: "x"}).error()["message"]


def test_a_redrive_lets_a_failed_job_complete(jobs, fila, broker, name):
    jobs.define("a", name, returns=True)
    handle = jobs.track("a")
    worker = jobs.start("a")
    worker.run(error="no", permanent=True)
    broker.wait_for(f"{name}.dlq", depth=1)
    fila.admin("redrive", name=f"{name}.dlq", count=0, reclassify="none").ok()
    run = worker.next()
    has(jobs.inspect(handle), state="running", error=None)
    worker.finish(run, result="repaired")
    has(jobs.result(handle).ok(), result="repaired")


def test_a_plain_acknowledgement_stores_no_result(jobs, fila, name):
    jobs.define("a", name, returns=True)
    handle = jobs.track("a")
    fila.ack(fila.subscribe(name).next())
    jobs.result(handle).error("no_result")
    assert jobs.state(handle) == "completed"


def test_repeated_acknowledgements_keep_results_that_exceed_a_frame(
    jobs, open_jobs, broker, http_proxy, name
):
    broker.api(f"tanda/queues/{name}/settings", "POST", {"visibility-timeout": LONG_MS})
    remote = open_jobs(url_of(http_proxy.port))
    for it in (jobs, remote):
        it.define("a", name, returns=True)
    handles = {text: jobs.track("a", text) for text in "123456"}
    worker = remote.start("a", concurrency=len(handles))
    runs = [worker.next() for _ in handles]
    http_proxy.drops_requests = True
    for run in runs:
        worker.finish(run, result=run["args"]["text"] * 60_000)
    until(lambda: http_proxy.request_bytes > 60_000, "an acknowledgement is lost")
    http_proxy.cut()
    for text, handle in handles.items():
        assert jobs.result(handle).ok()["result"] == text * 60_000
    assert len(worker.runs()) == len(handles)


def test_produce_shows_the_state_and_track_also_the_result(jobs, open_jobs, broker, name):
    def with_grant(kind):
        body = {"name": f"{name}-{kind}", "grants": [{"kind": kind, "pattern": name}]}
        return open_jobs(url_of(broker), api_key=broker.api("tanda/keys", "POST", body)["key"])

    producer, tracker = with_grant("produce"), with_grant("track")
    for it in (jobs, tracker):
        it.define("a", name, returns=True)
    completed, failed, cancelled = (jobs.track("a") for _ in range(3))
    producer.call("cancel", handle=cancelled).error("http", status=403)
    assert tracker.cancel(cancelled)
    tracker.try_send("a").error()

    watch = producer.watch(completed)
    worker = jobs.start("a")
    run = worker.next()
    worker.progress(run, page=1).ok()
    watch.wait_for(state="running", progress={"page": 1})
    worker.finish(run, result="private")
    worker.run(error="private", permanent=True)
    has(watch.end(), state="completed", result=None)
    has(producer.call("wait", handle=failed, timeout_ms=LONG_MS).ok(), state="failed")
    for handle, kind in [(completed, "no_result"), (failed, "job_failed")]:
        assert "private" not in str([producer.inspect(handle), producer.result(handle).error(kind)])
    has(tracker.result(completed).ok(), result="private")
    assert "private" in tracker.inspect(failed)["error"]

    foreign = f"{len(name) + 1}:{name}2:1:a:0::k"
    tracker.call("inspect", handle=foreign).error("http", status=403)
    tracker.watch(foreign).reply.error("http", status=403)
