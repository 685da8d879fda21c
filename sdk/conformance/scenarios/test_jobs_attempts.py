"""A definition's attempts override a queue's default, and never an operator's limit."""

import pytest

from suite.checks import has, until

AT_ONCE = {"initial_ms": 1, "max_ms": 1}
AS_A_NEW_QUEUE = {"max-attempts": 35, "type-header": "tanda-job"}
UNDECIDED = 'function on_failure(msg) if msg.error:find("tanda:") then return { action = "dlq" } end end'


def count_runs(jobs, broker, name, attempts):
    """Fails a job until its last attempt, and checks its dead letter."""
    jobs.define("a", name, attempts=attempts, backoff=AT_ONCE)
    jobs.send("a")
    worker = jobs.start("a")
    while not (run := worker.run(error="no"))["is_last"]:
        pass
    broker.wait_for(f"{name}.dlq", depth=1)
    [letter] = broker.api(f"tanda/queues/{name}.dlq/messages")["messages"]
    history = broker.api(f"tanda/queues/{name}/messages/{letter['id']}")
    assert "tanda:retry:" not in str(history)
    has(run, attempt=len(worker.runs()))
    return run["attempt"]


@pytest.mark.parametrize(
    ("settings", "attempts", "runs"),
    [
        (None, 37, 37),
        (AS_A_NEW_QUEUE, 36, 36),
        ({}, 5, 5),
        ({"on-failure": UNDECIDED}, 5, 5),
        ({}, 2, 2),
        ({}, None, 3),
        ({"max-attempts": 2}, 5, 2),
        ({"max-attempts": 35}, 36, 35),
    ],
)
def test_attempts_override_only_a_default(jobs, broker, name, settings, attempts, runs):
    if settings is not None:
        broker.api(f"tanda/queues/{name}/settings", "POST", settings)
    assert count_runs(jobs, broker, name, attempts) == runs


@pytest.mark.parametrize("limit", [2, 3])
def test_a_changed_limit_applies_even_if_it_equals_a_default(jobs, broker, name, limit):
    broker.api(f"tanda/queues/{name}/settings", "POST", AS_A_NEW_QUEUE)
    broker.api(f"tanda/queues/{name}/settings", "PATCH", {"max-attempts": limit})
    assert count_runs(jobs, broker, name, 5) == limit


def test_a_policys_limit_applies_even_if_it_equals_a_default(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {})
    broker.api(f"policies/%2F/{name}", "PUT", {"pattern": f"^{name}$", "definition": {"max-attempts": 3}})
    until(lambda: broker.api(f"tanda/queues/{name}/settings")["policy"], "the policy applies")
    assert count_runs(jobs, broker, name, 5) == 3


def test_a_new_limit_applies_to_a_running_worker(jobs, broker, name):
    broker.api(f"tanda/queues/{name}/settings", "POST", {})
    jobs.define("a", name, attempts=9, backoff=AT_ONCE)
    jobs.send("a")
    worker = jobs.start("a")
    first = worker.next()
    broker.api(f"tanda/queues/{name}/settings", "PATCH", {"max-attempts": 1})
    worker.finish(first, error="no")
    broker.wait_for(f"{name}.dlq", depth=1)
    [letter] = broker.api(f"tanda/queues/{name}.dlq/messages")["messages"]
    assert "tanda:retry:" not in letter["dead_letter"]["error"]
    assert len(worker.runs()) == 1
