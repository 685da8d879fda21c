"""Named jobs: the job that the broker sends for each dead letter of a definition."""

import pytest

from suite.checks import has

ARGS = {"text": "é", "count": 2}


@pytest.fixture
def jobs(jobs, name):
    jobs.define("notify", name, takes_dead_letter=True)
    jobs.define("a", name, on_dead_letter="notify", returns=True)
    return jobs


@pytest.mark.also_fake
def test_a_failure_sends_the_job_and_keeps_the_dead_letter(jobs, broker):
    jobs.send("a", "completes", tenant="acmé")
    handle = jobs.track("a", args=ARGS, tenant="acmé")
    worker = jobs.start("a", "notify")
    worker.run()
    worker.run(error="row 7 has no date", permanent=True)
    run = worker.run()
    has(run, name="notify", tenant="acmé")
    has(run["args"], name="a", args=ARGS)
    assert "row 7 has no date" in run["args"]["error"]
    worker.assert_done(broker)
    assert jobs.state(handle) == "failed"
    assert len(jobs.call("list", name="a", state="failed").ok()["jobs"]) == 1


@pytest.mark.also_fake
def test_a_cancellation_sends_no_job(jobs, broker):
    assert jobs.cancel(jobs.track("a"))
    jobs.start("a", "notify").assert_done(broker)


def test_an_expiry_sends_the_job(jobs, broker, name):
    jobs.send("a", args=ARGS, ttl_ms=1)
    broker.wait_for(f"{name}.dlq", depth=1)
    run = jobs.start("notify").run()
    has(run["args"], name="a", args=ARGS)
    assert "expire" in run["args"]["error"]


@pytest.mark.also_fake
@pytest.mark.parametrize("failing", ["part", "final"])
def test_a_part_and_a_final_job_send_it_too(jobs, failing):
    jobs.send("a")
    worker = jobs.start("a", "notify")
    part, final = ({"name": "a", "args": {"text": it}} for it in ("part", "final"))
    worker.run(continuation={"parts": [part], "then": final})
    if failing == "final":
        worker.run()
    worker.run(error="no", permanent=True)
    has(worker.run()["args"]["args"], text=failing)


def test_a_schedule_sends_it_too(jobs, broker, name):
    jobs.call("schedule", name="a", schedule="s", cron="@yearly", args=ARGS).ok()
    broker.api(f"tanda/queues/{name}/schedules/s/run", "POST", {})
    worker = jobs.start("a", "notify")
    worker.run(error="no", permanent=True)
    has(worker.run()["args"], name="a", args=ARGS)


@pytest.mark.also_fake
def test_a_definition_refuses_a_job_of_another_queue(jobs, name):
    refused = jobs.call("define", name="b", queue=f"{name}-other", on_dead_letter="notify")
    assert "queue" in refused.error()["message"]
