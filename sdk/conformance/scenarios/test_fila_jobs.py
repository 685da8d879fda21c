"""Fila: permanent failures, time limits, JSON, priorities, names and time fairness."""

import json
import socket

import pytest

from suite.checks import LONG_MS, has, until


def dead_letters(broker, queue, count):
    broker.wait_for(f"{queue}.dlq", depth=count)
    return [it["dead_letter"] for it in broker.api(f"tanda/queues/{queue}.dlq/messages")["messages"]]


def test_only_a_permanent_failure_skips_the_retries(connect, fila, broker, name):
    fila.fill(fila.create(name, backoff="none", max_attempts=9), [b"x"])
    worker = connect.worker(fila, name, concurrency=1)
    for text in ("tanda:reject:ordinary", "tanda:requeue"):
        worker.finish(worker.next(), error=text)
    job = worker.next()
    has(job["message"], attempt=3)
    worker.finish(job, error="no such user", permanent=True)
    [letter] = dead_letters(broker, name, 1)
    has(letter, reason="rejected")
    assert "no such user" in letter["error"]


def test_the_error_text_has_the_cause(connect, fila, broker, name):
    fila.fill(fila.create(name, max_attempts=1), [b"x"])
    worker = connect.worker(fila, name, concurrency=1)
    worker.finish(worker.next(), error="fetch failed", cause="connection refused")
    text = dead_letters(broker, name, 1)[0]["error"]
    assert text.count("fetch failed") == text.count("connection refused") == 1, text


@pytest.mark.except_sdk("rust")  # The language has no group of errors.
def test_the_error_text_has_the_members_of_a_group(connect, fila, broker, name):
    fila.fill(fila.create(name, max_attempts=1), [b"x"])
    worker = connect.worker(fila, name, concurrency=1)
    members = ["no such user", "mailbox full"]
    worker.finish(worker.next(), error="two sends failed", members=members)
    text = dead_letters(broker, name, 1)[0]["error"]
    assert all(it in text for it in ["two sends failed", *members]), text


def test_only_reject_skips_the_retries(fila, broker, name):
    fila.fill(fila.create(name, max_attempts=9), [b"x"])
    subscription = fila.subscribe(name)
    fila.settle("nack", subscription.next(), error="tanda:reject:ordinary", retry_after_ms=0).ok()
    fila.settle("reject", subscription.next(), error="no such user").ok()
    has(dead_letters(broker, name, 1)[0], reason="rejected", error="no such user")


def test_time_limit_cancels_the_handler_and_uses_an_attempt(connect, fila, broker, name):
    fila.fill(fila.create(name, backoff="none", max_attempts=2, visibility_timeout_ms=LONG_MS), [b"x"])
    worker = connect.worker(fila, name, concurrency=1, timeout_ms=300)
    for attempt in (1, 2):
        job = worker.next()
        has(job["message"], attempt=attempt)
        assert worker.cancel_cause(job) == "timeout"
    assert "time limit" in dead_letters(broker, name, 1)[0]["error"]


@pytest.mark.except_sdk("rust")  # The worker drops the future of a cancelled handler.
@pytest.mark.parametrize("cause", ["timeout", "lease_lost"])
def test_a_handler_that_ignores_its_cancellation_keeps_its_slot(connect, fila, manage, broker, name, cause):
    fila.create(name, max_attempts=1, visibility_timeout_ms=LONG_MS)
    first, second = fila.fill(name, [b"x"] * 2)
    options = {"timeout_ms": 300} if cause == "timeout" else {"renew_interval_ms": 50}
    worker = connect.worker(fila, name, concurrency=1, ignore_cancel=True, **options)
    job = worker.next()
    try:
        if cause == "lease_lost":
            manage("cancel", name, message=first, force=True).ok()
        assert worker.cancel_cause(job) == cause
        broker.wait_for(name, depth=1, in_flight=0)
        worker.assert_quiet()
        has(broker.api(f"tanda/queues/{name}")["counts"], depth=1, in_flight=0)
    finally:
        worker.finish(job)
    worker.finish(job := worker.next())
    has(job["message"], id=second)


def test_forced_cancellation_reaches_the_handler(connect, fila, manage, broker, name):
    first, second = fila.fill(fila.create(name, visibility_timeout_ms=LONG_MS), [b"x"] * 2)
    # No renewal is due during the scenario.
    worker = connect.worker(fila, name, concurrency=1, renew_interval_ms=LONG_MS)
    job = worker.next()
    manage("cancel", name, message=first).error("http", "message_leased", status=409)
    manage("cancel", name, message=first, force=True).ok()
    assert worker.cancel_cause(job) == "lease_lost"
    has(worker.next()["message"], id=second)
    broker.wait_for(name, depth=0, in_flight=1)
    broker.wait_for(f"{name}.dlq", depth=0)


def test_json_round_trip(connect, fila, name):
    value = {"to": "Zoë <😀>", "parts": [1, 2.5, None, True]}
    fila.call("send", message={"queue": fila.create(name), "json": value, "headers": {"a": "b"}}).ok()
    job = connect.worker(fila, name, concurrency=1, json=True).next()
    assert job["json"] == json.loads(job["message"]["payload"]) == value
    has(job["message"], headers={"a": "b", "content-type": "application/json"})


def test_undecodable_json_fails_without_a_retry(connect, fila, broker, name):
    payloads = [b"private", b"", b'{"a": "\xff"}', b"{} private", b"[" * 20_000]
    fila.fill(fila.create(name, max_attempts=9), payloads)
    connect.worker(fila, name, concurrency=2, json=True)
    letters = dead_letters(broker, name, len(payloads))
    for letter in letters:
        has(letter, reason="rejected")
        assert "private" not in letter["error"]
    # A parser can reach its limit of nesting before the end of the last payload.
    others = [it["error"] for it in letters if "the payload is not valid JSON" not in it["error"]]
    assert ["JSON is nested more than" in it for it in others] in ([], [True])


@pytest.mark.parametrize("headers", [{}, {"priority": "rank", "ttl": "life"}], ids=["default", "renamed"])
def test_priority_and_ttl(connect, manage, broker, name, headers):
    manage("ensure_queue", name, settings={f"{k}-header": v for k, v in headers.items()}).ok()
    fila = connect.fila(broker, **{f"{k}_header": v for k, v in headers.items()})
    fila.send(name, b"expires", ttl_ms=1).ok()
    broker.wait_for(name, depth=0, expired=1)
    fila.send(name, b"low").ok()
    fila.send(name, b"middle", priority=1, ttl_ms=LONG_MS).ok()
    fila.send(name, b"high", priority=255).ok()
    fila.send(name, priority=256).error("other")
    fila.send(name, ttl_ms=-1).error("other")
    deliveries = fila.subscribe(name).take(3)
    assert [it["payload"] for it in deliveries] == [b"high", b"middle", b"low"]
    assert deliveries[1]["headers"][headers.get("ttl", "tanda-ttl-ms")] == str(LONG_MS)


def test_connection_name_survives_a_reconnect(connect, broker, fila_proxy, name):
    connect.start_fila(broker, name="é" * 128).connecting.error("other")
    connect.fila(fila_proxy.port, name=name)
    until(lambda: broker.has_connection(name), "the broker lists the name")
    fila_proxy.take_down()
    until(lambda: not broker.has_connection(name), "the connection has closed")
    fila_proxy.is_up = True
    until(lambda: broker.has_connection(name), "the broker lists the name again")


def test_a_worker_is_named_after_its_host_and_process(connect, fila, broker, name):
    fila.send(fila.create(name), b"x").ok()
    connect.worker(fila, name, concurrency=1).next()
    [job] = broker.api(f"tanda/running?queue={name}")["jobs"]
    host, _, process = job["client_name"].rpartition(":")
    assert (host, process.isdigit()) == (socket.gethostname(), True)


def test_time_fairness_leaves_half_of_the_slots_to_short_jobs(connect, fila, manage, broker, name):
    manage("ensure_queue", name, settings={"fairness": "time", "visibility-timeout": LONG_MS}).ok()
    for key in ("slow", "fast"):
        fila.fill(name, [b"x"] * 12, fairness_key=key)
    worker = connect.worker(fila, name, concurrency=4)
    jobs = [worker.next() for _ in range(4)]
    fast = [job for job in jobs if job["message"]["fairness_key"] == "fast"]
    assert len(fast) == 2
    # The slow jobs never end, so turns by delivery, or a larger prefetch, would give them every slot.
    for _ in range(10):
        worker.finish(fast.pop(0))
        fast.append(worker.next())
        has(fast[-1]["message"], fairness_key="fast")
    broker.wait_for(name, depth=10, in_flight=4)
    worker.finish(fast[0])
    has(worker.next()["message"], fairness_key="slow")
