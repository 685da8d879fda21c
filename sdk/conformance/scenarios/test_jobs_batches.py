"""The final job of a batch of named jobs, and the cancellation of the batch."""

import pytest

from suite.checks import has, until

ITEMS = [{"text": "1"}, {"text": "2"}]
FINAL = {"name": "join", "args": {"text": "all"}}


class Batch:
    def __init__(self, jobs, name):
        self.jobs, self.final_queue = jobs, f"{name}-final"
        jobs.define("page", name)
        jobs.define("join", self.final_queue)

    def call(self, op, **fields):
        return self.jobs.call(op, **{"name": "page", "batch": "doc", "tenant": "a"} | fields)

    def send(self, **fields):
        return self.call("send_batch", **{"items": ITEMS, "final": FINAL} | fields)

    def counts(self):
        return self.call("batch_counts").ok()["batch"]

    def cancel(self):
        return self.call("cancel_batch").ok()["cancelled"]

    def wait_for(self, state):
        until(lambda: self.counts()["state"] == state, f"the batch is {state}")


@pytest.fixture
def batch(jobs, name):
    return Batch(jobs, name)


@pytest.mark.also_fake
@pytest.mark.parametrize("always", [False, True])
def test_a_failure_stops_the_final_job_unless_it_always_runs(batch, jobs, broker, always):
    batch.send(final=FINAL | {"always": always}).ok()
    worker = jobs.start("page", "join")
    assert worker.run()["batch"] is None
    worker.run(error="unreadable", permanent=True)
    batch.wait_for("finished" if always else "failed")
    has(batch.counts(), total=2, pending=0, completed=1, failed=1)
    if always:
        assert worker.run()["batch"] == {"name": "doc", "completed": 1, "failed": 1, "removed": 0}
    worker.assert_done(broker)


@pytest.mark.also_fake
def test_a_cancellation_can_precede_the_queue_and_the_first_job(batch, jobs, broker):
    assert batch.counts() is None
    assert [batch.cancel(), batch.cancel()] == [True, False]
    assert "doc" in batch.send().error("batch_cancelled", retryable=False)["message"]
    has(batch.counts(), state="cancelled", removed=2)
    jobs.start("page", "join").assert_done(broker)


@pytest.mark.also_fake
def test_a_blocked_name_fails_the_sending_job_without_a_retry(batch, jobs, broker, name):
    jobs.define("split", name, attempts=5, backoff={"initial_ms": 1, "max_ms": 1})
    batch.cancel()
    handle = jobs.track("split", tenant="a")
    worker = jobs.start("split", "page")
    worker.run(send_batch={"name": "page", "batch": "doc", "tenant": "a", "items": ITEMS})
    assert "doc" in jobs.result(handle).error("job_failed")["message"]
    worker.assert_done(broker)


@pytest.mark.also_fake
@pytest.mark.parametrize("ended", [0, 1, 2], ids=["first", "last", "final"])
def test_a_cancellation_ends_a_batch_while_a_job_runs(batch, jobs, broker, ended):
    batch.send().ok()
    worker = jobs.start("page", "join")
    for _ in range(ended):
        worker.run()
    running = worker.next()
    assert [batch.cancel(), batch.cancel()] == [True, False]
    batch.wait_for("cancelled")
    worker.finish(running)
    worker.assert_done(broker)


def test_a_cancellation_removes_a_stored_final_job_until_that_has_ended(batch, jobs, broker):
    worker = jobs.start("page")
    for name in "doc", "done":
        batch.send(batch=name, items=ITEMS[:1]).ok()
        worker.run()
    broker.wait_for(batch.final_queue, depth=2)
    assert [batch.cancel(), batch.cancel()] == [True, False]
    assert jobs.start("join").run()["batch"]["name"] == "done"
    broker.wait_for(batch.final_queue, depth=0, in_flight=0)
    assert not batch.call("cancel_batch", batch="done").ok()["cancelled"]


@pytest.mark.also_fake
def test_a_duplicate_needs_an_original_that_has_completed_or_is_in_the_batch(batch, jobs):
    original = jobs.send("page", tenant="a", idempotency_key="k/0", track=True)["handle"]
    assert "duplicate" in batch.send(keyed=True).error("http", "batch_duplicate")["message"]
    has(batch.counts(), state="open", total=1)
    worker = jobs.start("page")
    worker.run()
    jobs.wait_for(original, "completed")
    running = worker.next()
    batch.send(keyed=True).ok()
    worker.finish(running, error="unreadable", permanent=True)
    batch.wait_for("failed")
    batch.send(keyed=True).ok()
    # The dead letter belongs to the failed batch, and the new job starts another.
    batch.send(keyed=True, items=[*ITEMS, {"text": "3"}]).error("http", "batch_duplicate")
