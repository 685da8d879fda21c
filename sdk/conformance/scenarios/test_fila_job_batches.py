"""Job batches, and the call that sends and closes one."""

import pytest

from suite.checks import has
from suite.http_peer import http_peer

BATCH = {"name": "doc/7 &é+", "fairness_key": "a&b c"}


@pytest.fixture
def queue(manage, name):
    manage("ensure_queue", name, settings={"batch-header": "upload", "batch-retention": 600_000}).ok()
    return name


def jobs(queue, count, **fields):
    return [{"queue": queue, "idempotency_key": str(it), **fields} for it in range(count)]


def test_a_publisher_can_repeat_the_call_and_gets_one_final_job(connect, fila, broker, queue):
    key = fila.admin("create_api_key", name=queue).ok()
    fila.admin(
        "set_acl", key_id=key["key_id"], permissions=[{"kind": "produce", "pattern": f"{queue}*"}]
    ).ok()
    manage = connect.management(broker, api_key=key["key"])
    publisher = connect.fila(broker, api_key=key["key"])
    final = fila.create(f"{queue}-final")
    then = {"queue": final, "payload": b"\xff", "headers": {"docId": "7"}, "always": True}

    def send():
        messages = jobs(queue, 3, payload=b"x", headers={"page": "1"})
        return manage(
            "send_job_batch", queue, client=publisher.name, messages=messages, then=then, **BATCH
        ).ok()

    has(send(), **BATCH, state="closed", total=3, pending=3, changed=True)
    has(send(), state="closed", total=3, changed=False)
    first, *others = fila.subscribe(queue).take(3)
    has(first, fairness_key=BATCH["fairness_key"], headers={"page": "1", "upload": BATCH["name"]})
    fila.ack(*others)
    shown = manage("job_batch", queue, **BATCH).ok()
    has(shown, pending=1, completed=2, final_job={"queue": final, "state": "planned", "error": None})
    fila.settle("reject", first, error="unreadable").ok()
    job = fila.subscribe(final).next()
    assert job["payload"] == b"\xff"
    has(job["headers"], **{"docId": "7", "x-batch": BATCH["name"], "x-batch-failed": "1"})
    has(send(), state="finished", total=3, completed=2, failed=1, changed=False)
    broker.wait_for(final, depth=0, in_flight=1)


def test_a_failed_send_leaves_the_batch_open_until_a_repeat_succeeds(fila, manage, queue):
    call = {"client": fila.name, "messages": jobs(queue, 3, payload=b"x"), "name": "b"}
    manage("ensure_queue", queue, settings={"max-length": 2, "overflow": "reject-publish"}, update=True).ok()
    manage("send_job_batch", queue, **call).error("server")
    has(manage("job_batch", queue, name="b").ok(), state="open", total=2)
    manage("ensure_queue", queue, settings={"max-length": 9}, update=True).ok()
    has(manage("send_job_batch", queue, **call).ok(), state="closed", total=3, fairness_key="")


def test_a_batch_can_be_closed_after_its_final_job_was_refused(fila, manage, queue):
    batch = {"name": "b", "then": {"queue": f"{queue}-final"}}
    sent = manage("send_job_batch", queue, client=fila.name, messages=jobs(queue, 2, payload=b"x"), **batch)
    sent.error("http", "final_queue_not_found")
    fila.create(f"{queue}-final")
    has(manage("close_job_batch", queue, **batch).ok(), total=2, changed=True)


@pytest.mark.tcp_only
def test_the_jobs_after_a_cancellation_get_no_final_job(connect, fila, queue):
    counts = {"total": 1, "pending": 1, "completed": 0, "failed": 0, "removed": 0}
    rest = BATCH | counts | {"state": "open", "created_at_ms": 7, "final_job": None}
    call = BATCH | {"client": fila.name, "messages": jobs(queue, 2, payload=b"x")}
    with http_peer((200, {"batch_header": "upload"}), (200, rest), (200, rest)) as (url, requests):
        connect.management(url)("send_job_batch", queue, **call).error("http", "batch_incomplete")
    assert [it.method for it in requests] == ["GET", "GET"]


def test_a_wrong_call_sends_nothing(fila, manage, broker, queue):
    def send(target, last, name="b"):
        job = {"queue": target, "payload": b"x"}
        return manage("send_job_batch", target, client=fila.name, name=name, messages=[job, job | last])

    plain = fila.create(f"{queue}-plain")
    assert "batch-header" in send(plain, {}).error("http", "no_batch_header")["message"]
    for wrong in ({"queue": plain}, {"fairness_key": "other"}, {"headers": {"upload": "other"}}):
        assert "must match the batch's" in send(queue, wrong).error("other")["message"]
    send(queue, {}, name="..").error("other")
    for it in (queue, plain):
        fila.send(it).ok()
        broker.wait_for(it, depth=1)


def test_only_a_call_without_jobs_finishes_an_unknown_batch(fila, manage, broker, queue):
    final = fila.create(f"{queue}-final")
    call = {"client": fila.name, "name": "b", "then": {"queue": final}}
    fila.send(queue, idempotency_key="0").ok()
    duplicates = jobs(queue, 1, payload=b"x")
    manage("send_job_batch", queue, **call, messages=duplicates).error("http", "batch_duplicate")
    fila.ack(fila.subscribe(queue).next())
    manage("send_job_batch", queue, **call, messages=duplicates).error("http", "batch_not_found")
    has(manage("send_job_batch", queue, **call, messages=[]).ok(), total=0, changed=True)
    manage("close_job_batch", queue, name="c").error("http", "batch_not_found")
    manage("close_job_batch", queue, name="c", allow_empty=True, then={"queue": final}).ok()
    broker.wait_for(final, depth=2)


def test_a_close_and_a_cancellation_select_one_tenants_batch(fila, manage, broker, queue):
    def states(**selection):
        found = manage("job_batches", queue, **selection).ok()["batches"]
        return {it["fairness_key"]: it["state"] for it in found}

    for tenant in ("", "a", "b"):
        fila.fill(queue, [b"x"] * 2, fairness_key=tenant, headers={"upload": "7"})
    has(manage("close_job_batch", queue, name="7", fairness_key="a").ok(), changed=True, final_job=None)
    for changed in (True, False):
        has(manage("cancel_job_batch", queue, name="7", fairness_key="b").ok(), changed=changed)
    broker.wait_for(queue, depth=4)
    assert states() == {"": "open", "a": "closed", "b": "cancelled"}
    assert states(fairness_key="") == {"": "open"}
    assert states(state="closed") == {"a": "closed"}
    has(manage("cancel_job_batch", queue, name="7", fairness_key="b", block=True).ok(), changed=True)
    fila.fill(queue, [b"x"], fairness_key="b", headers={"upload": "7"})
    has(manage("job_batch", queue, name="7", fairness_key="b").ok(), state="cancelled", removed=3)


@pytest.mark.tcp_only
def test_every_page_and_field_of_a_list_reaches_the_caller(connect):
    counts = {"total": 10, "pending": 1, "completed": 2, "failed": 3, "removed": 4}
    final_job = {"queue": "f", "state": "waiting", "error": "full"}
    batch = BATCH | counts | {"state": "future", "created_at_ms": 7, "final_job": final_job}
    pages = [{"batches": [], "next_cursor": "a&b"}, {"batches": [batch | {"new": 1}], "next_cursor": None}]
    with http_peer(*[(200, it) for it in pages]) as (url, requests):
        [found] = connect.management(url)("job_batches", "q", state="open").ok()["batches"]
    has(found, **batch)
    has(requests[1].query, state="open", cursor="a&b")


@pytest.mark.tcp_only
def test_every_field_of_a_final_job_reaches_the_broker(connect):
    then = {"queue": "f", "headers": {"docId": "7"}, "content_type": "image/png"}
    with http_peer((409, {})) as (url, requests):
        connect.management(url)("close_job_batch", "q", **BATCH, then=then | {"payload": b"\xff"}).error(
            "http"
        )
    encoded = {"payload": "/w==", "payload_encoding": "base64", "only_if_completed": True}
    assert requests[0].body["then"] == then | encoded
