"""The job controls behind a Cancel button."""

import pytest

from suite.checks import LONG_MS, has, until
from suite.http_peer import http_peer


def test_a_forced_removal_cancels_handlers_and_frees_keys(connect, fila, manage, broker, name):
    fila.create(name, visibility_timeout_ms=LONG_MS)
    for key in "ab":
        fila.send(name, fairness_key="acme", idempotency_key=key).ok()
    worker = connect.worker(fila, name, concurrency=1, renew_interval_ms=50)
    job = worker.next()
    kept = fila.send(name, fairness_key="other").ok()["id"]
    has(manage("remove", name, filter={"fairness_key": "acme"}, force=True, forget_key=True).ok(), removed=2)
    assert worker.cancel_cause(job) == "lease_lost"
    has(worker.next()["message"], id=kept)
    for _ in range(2):
        for key in "ab":
            fila.send(name, fairness_key="acme", idempotency_key=key).ok()
        has(manage("purge", name, forget_key=True).ok(), purged=2)
    broker.wait_for(f"{name}.dlq", depth=0)


def test_both_keys_select_one_tenants_job(fila, manage, name):
    manage("ensure_queue", name, settings={"dedup-key": ["fairness-key", "idempotency-key"]}).ok()
    sent = {it: fila.send(name, fairness_key=it, idempotency_key="k").ok()["id"] for it in ("a&b", "c")}
    for tenant, first in sent.items():
        job = {"message": "k", "by": "idempotency_key", "fairness_key": tenant}
        has(manage("show", name, **job).ok(), id=first, state="ready", outcome=None)
        has(manage("cancel", name, **job).ok(), id=first, had_left=False)
        has(manage("cancel", name, **job, forget_key=True).ok(), id=first, had_left=True)
        assert fila.send(name, fairness_key=tenant, idempotency_key="k").ok()["id"] != first


def test_a_finished_job_is_found_only_if_its_outcome_is_requested(fila, manage, name):
    fila.send(fila.create(name), idempotency_key="k").ok()
    fila.settle("ack", fila.subscribe(name).next()).ok()
    job = {"message": "k", "by": "idempotency_key"}
    manage("show", name, **job).error("http", "message_not_found")
    has(manage("show", name, **job, outcome=True).ok()["outcome"], kind="completed")


def test_a_slow_removal_blocks_no_other_and_can_be_stopped(fila, manage, broker, name):
    fila.fill(fila.create(name), [b"x"] * 100, fairness_key="slow")
    fila.fill(name, [b"x"] * 2, fairness_key="fast")
    slow = manage("remove", name, filter={"fairness_key": "slow"}, rate=1)
    [running] = until(lambda: manage("removals", name).ok().get("removals"), "the removal runs")
    has(running, state="running", fairness_key="slow", total=102)
    has(manage("remove", name, filter={"fairness_key": "fast"}).ok(), removed=2)
    stopped = manage("cancel_removal", name, removal=running["id"]).ok()
    has(stopped, state="cancelled")
    slow.error("http", "removal_cancelled")
    broker.wait_for(name, depth=100 - stopped["removed"])
    has(manage("removals", name).ok(), partial=False)


@pytest.mark.tcp_only
def test_an_outcome_and_a_partial_list_reach_the_caller(connect):
    outcome = {
        "kind": "future",
        "reason": "purged",
        "from_dead_letter_queue": True,
        "at_ms": 7,
        "summary": "x",
    }
    history = {"since_ms": None, "omitted": 0, "events": []}
    details = {"id": "0" * 32, "queue": "q", "message": None, "history": history, "outcome": outcome}
    with http_peer((200, details), (200, {"removals": [], "missing_nodes": [{}]})) as (url, _):
        manage = connect.management(url)
        has(manage("show", "q", message="k", by="idempotency_key", outcome=True).ok(), outcome=outcome)
        has(manage("removals", "q").ok(), partial=True)
