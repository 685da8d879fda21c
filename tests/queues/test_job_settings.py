"""The settings that the SDKs' named jobs read."""

import json

import pytest

from checks import until

DEFAULTS = {
    "max_attempts": 3,
    "has_default_attempts": True,
    "has_reports": True,
    "priority_header": "tanda-priority",
    "ttl_header": "tanda-ttl-ms",
    "cost_header": None,
    "batch_header": None,
    "unique_header": None,
    "has_idempotency_keys": True,
    "lookup_needs_fairness_key": False,
    "loses_failed_jobs": False,
}


@pytest.mark.parametrize(
    ("settings", "changed"),
    [
        ({}, {}),
        ({"max-attempts": -1}, {"max_attempts": None, "has_default_attempts": False}),
        ({"max-attempts": 35}, {"max_attempts": 35, "has_default_attempts": False}),
        ({"max-attempts": 35, "type-header": "tanda-job"}, {"max_attempts": 35}),
        ({"priority-header": "p", "ttl-header": "t"}, {"priority_header": "p", "ttl_header": "t"}),
        ({"priority-header": "p", "max-priority": 0}, {"priority_header": None}),
        ({"cost-header": "c", "batch-header": "b"}, {"cost_header": "c", "batch_header": "b"}),
        ({"ordering-key": ["header:u"]}, {}),
        ({"ordering-key": ["header:u"], "debounce": 0}, {"unique_header": "u"}),
        ({"ordering-key": ["fairness-key"], "debounce": 0}, {}),
        ({"dedup-key": ["header:d"]}, {"has_idempotency_keys": False}),
        ({"dedup-key": ["idempotency-key", "fairness-key"]}, {"lookup_needs_fairness_key": True}),
    ],
)
def test_a_header_is_shown_only_if_it_has_an_effect(broker, name, settings, changed):
    broker.api("POST", f"queues/{name}/settings", settings)
    expected = DEFAULTS | changed | {"dead_letter_queue": f"{name}.dlq"}
    assert broker.api("GET", f"queues/{name}/job-settings") == expected


@pytest.mark.parametrize(
    ("settings", "is_lossy"),
    [
        ({"dead-letter-queue": False}, True),
        ({"dead-letter-queue": False, "expect-drops": True}, False),
        ({"queue-type": "classic"}, True),
        ({"queue-type": "classic", "dead-letter-queue": "failed"}, False),
        ({"queue-type": "classic", "dead-letter-exchange": "amq.fanout"}, False),
    ],
)
def test_a_queue_without_a_dead_letter_target_loses_jobs(broker, name, settings, is_lossy):
    broker.api("POST", f"queues/{name}/settings", settings)
    assert broker.api("GET", f"queues/{name}/job-settings")["loses_failed_jobs"] == is_lossy


@pytest.mark.parametrize("source", ["update", "policy"])
def test_a_pending_ordering_has_no_unique_header(broker, clients, name, source):
    def unique_header():
        return broker.api("GET", f"queues/{name}/job-settings")["unique_header"]

    broker.api("POST", f"queues/{name}/settings", {})
    clients.send(name, b"stored")
    unique = {"ordering-key": ["header:u"], "missing-ordering-key": "unordered", "debounce": 0}
    if source == "update":
        broker.api("PATCH", f"queues/{name}/settings", unique)
    else:
        broker.tanda(
            "policy", "set", name, f"^{name}$", json.dumps(unique), "--apply-to=fila_queues"
        )
    assert unique_header() is None
    broker.tanda("queue", "purge", name, "--yes")
    until(lambda: unique_header() == "u", "the ordering is active")
