"""Named jobs: a queue must keep its failed jobs, and a worker can run those dead letters."""

import pytest

from suite.checks import has, until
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


@pytest.mark.parametrize("names", [["dead"], ["dead", "live"], ["live", "dead"]], ids="-".join)
def test_a_worker_of_a_dead_letter_queue_creates_its_source(jobs, broker, name, names):
    jobs.define("live", name, unique=True)
    jobs.define("dead", f"{name}.dlq", former_names=["live"])
    worker = jobs.start(*names)
    until(lambda: broker.exists("queues", f"{name}.dlq"), "the worker creates the queues")
    created = broker.api(f"tanda/queues/{name}/job-settings")
    has(created, max_attempts=35, unique_header="tanda-unique", dead_letter_queue=f"{name}.dlq")
    live = worker if "live" in names else jobs.start("live")
    jobs.send("live", "failing")
    live.run(error="invalid", permanent=True)
    has(worker.run()["args"], text="failing")
    broker.wait_for(f"{name}.dlq", depth=0, in_flight=0)


@pytest.mark.parametrize("grant", ["admin", "consume"])
def test_a_source_without_a_dead_letter_queue_fails_the_worker(open_jobs, broker, classic, grant):
    grants = [{"kind": it, "pattern": f"{classic}*"} for it in {grant, "consume"}]
    key = broker.api("tanda/keys", "POST", {"name": classic, "grants": grants})["key"]
    jobs = open_jobs(url_of(broker), api_key=key)
    jobs.define("a", f"{classic}.dlq")
    message = jobs.start("a").failure()
    assert f'the queue "{classic}" exists, but has no dead-letter queue "{classic}.dlq"' in message
    assert f"tanda queue update {classic} --dead-letter-queue true" in message


def test_a_worker_that_may_not_create_the_source_names_it(open_jobs, broker, name):
    grants = [{"kind": "consume", "pattern": f"{name}.dlq"}]
    key = broker.api("tanda/keys", "POST", {"name": name, "grants": grants})["key"]
    jobs = open_jobs(url_of(broker), api_key=key)
    jobs.define("a", f"{name}.dlq")
    message = jobs.start("a").failure()
    assert "needs the grant admin" in message
    assert f'"{name}"' in message


@pytest.mark.also_fake
def test_a_handler_of_the_dead_letter_queue_runs_a_failed_job(jobs, broker, name):
    jobs.define("live", name)
    jobs.define("dead", f"{name}.dlq", former_names=["live"])
    jobs.send("live", "failing", tenant="a")
    worker = jobs.start("live", "dead")
    worker.run(error="invalid", permanent=True)
    run = worker.run()
    assert (run["name"], run["args"]["text"], run["tenant"]) == ("dead", "failing", "a")
    worker.assert_done(broker)
    assert not jobs.call("list", name="live", state="failed").ok().get("jobs")


@pytest.mark.also_fake
def test_a_list_has_the_error_of_each_failed_job(jobs, name):
    jobs.define("a", name)
    jobs.send("a")
    jobs.start("a").run(error="row 7 has no date", permanent=True)
    [failed] = until(lambda: jobs.call("list", name="a", state="failed").ok().get("jobs"), "the job fails")
    assert "row 7 has no date" in failed["error"]
