"""Tests of the whole service, with real processes."""

import json
import signal
from uuid import uuid4

import psycopg
import urllib3

from demo.process import wait_until
from webhooks import outbox
from webhooks.api import create_webhook
from webhooks.handlers import deliver

TENANTS = ["acme", "globex", "initech"]
# A transaction has an ID once it has locked a row.
LOCKED_OUTBOX = """pg_stat_activity WHERE state = 'idle in transaction'
                   AND backend_xid IS NOT NULL AND query LIKE '%SKIP LOCKED'"""


def test_every_committed_job_is_done_despite_crashes(stack, db, endpoints):
    # This transaction starts first, and commits after later ones have been delivered.
    with psycopg.connect(stack.database_url) as slow:
        committed = {str(create_webhook(slow, "acme", b"{}"))}
        committed |= commit_and_roll_back(db)
        endpoints.open.clear()
        relay, worker = stack.start("relay"), stack.start("worker")
        wait_until(lambda: endpoints.requests, "the worker waits for a response")
        worker.stop(signal.SIGKILL)
        interrupted = endpoints.requests[0]
        endpoints.open.set()
        worker.start()
        wait_until(lambda: interrupted in with_status(db, "delivered"), "the job has run again")
        assert endpoints.requests.count(interrupted) > 1

    endpoints.open.clear()
    requests = len(endpoints.requests)
    committed |= commit_and_roll_back(db)
    wait_until(lambda: len(endpoints.requests) > requests, "the worker waits for a response")
    wait_until(lambda: count(db, "outbox") == 0, "only the broker has the jobs")
    stack.broker.stop(signal.SIGKILL)
    committed |= {post(stack, tenant) for tenant in TENANTS}
    wait_until(lambda: count(db, LOCKED_OUTBOX), "the relay waits for the broker")
    relay.stop(signal.SIGKILL)

    endpoints.open.set()
    stack.broker.start()
    stack.broker.wait_for_log("ready in")
    relay.start()
    stack.start("relay")
    committed |= commit_and_roll_back(db)
    wait_until(lambda: with_status(db, "delivered") == committed, "every job is done")
    assert set(endpoints.requests) == committed
    assert count(db, "webhooks") == len(committed)
    wait_until_idle(stack, db)


def test_a_relay_that_is_killed_after_the_confirm_causes_no_duplicate(stack, db):
    committed = commit_and_roll_back(db)
    with psycopg.connect(stack.database_url) as blocker:
        blocker.execute("LOCK outbox IN SHARE MODE")  # The relay can send, but cannot delete.
        relay = stack.start("relay")
        wait_until(lambda: count(db, "pg_locks WHERE NOT granted"), "the relay has its confirms")
        relay.stop(signal.SIGKILL)
    assert count(db, "outbox") == queue_length(stack) == len(committed)

    relay.start()
    wait_until(lambda: count(db, "outbox") == 0, "the relay has sent the jobs again")
    assert queue_length(stack) == len(committed)
    stack.start("worker")
    wait_until_idle(stack, db)
    assert with_status(db, "delivered") == committed


def test_the_relay_continues_after_its_transaction_has_timed_out(stack, db):
    stack.start("worker")
    db.execute("ALTER ROLE CURRENT_USER SET idle_in_transaction_session_timeout = '2s'")
    try:
        stack.start("relay")
        committed = {post(stack, "acme")}
        wait_until_idle(stack, db)
    finally:
        db.execute("ALTER ROLE CURRENT_USER RESET idle_in_transaction_session_timeout")
    ended = "SELECT sum(sessions_fatal) FROM pg_stat_database"
    before = db.execute(ended).fetchone()
    stack.broker.stop(signal.SIGKILL)
    committed.add(post(stack, "acme"))
    wait_until(lambda: db.execute(ended).fetchone() > before, "the transaction has timed out")
    stack.broker.start()
    stack.broker.wait_for_log("ready in")
    wait_until_idle(stack, db)
    assert with_status(db, "delivered") == committed


def test_refused_jobs_stay_in_the_outbox_and_block_no_others(stack, db):
    for _ in range(outbox.BATCH_SIZE):
        # The queue has no header for costs.
        outbox.enqueue(db, deliver.options(cost=1).message(uuid4()))
    webhook_id = post(stack, "acme")
    stack.start("relay")
    stack.start("worker")
    wait_until(lambda: with_status(db, "delivered") == {webhook_id}, "the later job is done")
    assert count(db, "outbox WHERE tenant IS NULL") == outbox.BATCH_SIZE
    db.execute("DELETE FROM outbox WHERE tenant IS NULL")
    wait_until_idle(stack, db)


def test_results_reach_the_api_and_the_report(stack, db, endpoints):
    endpoints.statuses.update(acme=[503] * 6, globex=[429], initech=[410] * 1000)
    ids = {tenant: post(stack, tenant) for tenant in TENANTS}
    stack.start("relay")
    stack.start("worker")
    wait_until_idle(stack, db)
    results = [stack.request("GET", f"/tenants/{t}/webhooks/{ids[t]}").json() for t in TENANTS]
    assert [(it["status"], it["last_error"]) for it in results] == [
        ("delivered", "HTTP 503"),
        ("delivered", "HTTP 429"),
        ("failed", "HTTP 410"),
    ]

    # The broker's clock can be a moment behind that of the database.
    db.execute("UPDATE webhooks SET finished_at = finished_at - interval '1 minute'")
    for tenant in TENANTS:
        stack.tanda("schedule", "run", "reports", tenant)
    wait_until(lambda: count(db, "reports") >= len(TENANTS), "the reports exist")
    latest = (
        "SELECT DISTINCT ON (tenant) delivered, failed FROM reports ORDER BY tenant, until DESC"
    )
    assert db.execute(latest).fetchall() == [(1, 0), (1, 0), (0, 1)]


def test_a_job_that_expires_fails_its_webhook(stack, db, endpoints):
    webhook_id = post(stack, "acme")
    db.execute("DELETE FROM outbox")
    headers = ["--header=tanda-job=deliver", "--header=tanda-ttl-ms=1"]
    stack.tanda("send", "webhooks", *headers, json.dumps({"webhook_id": webhook_id}))
    wait_until(lambda: queue_length(stack) == 0, "the job has expired")
    stack.start("worker")
    wait_until(lambda: with_status(db, "failed") == {webhook_id}, "the webhook has failed")
    assert webhook_id not in endpoints.requests


def test_a_tenant_has_its_own_limit(stack, db):
    for tenant in TENANTS * 10:
        create_webhook(db, tenant, b"{}")
    stack.start("relay")
    wait_until(lambda: count(db, "outbox") == 0, "the broker has the jobs")
    assert broker_api(stack, "tanda/queues/webhooks/demand")["demand"] == 4 + 1 + 4
    worker = stack.start("worker")
    wait_until_idle(stack, db)
    assert worker.stop(signal.SIGTERM) == 0


def test_the_api_refuses_bad_requests(stack, db):
    assert stack.request("POST", "/tenants/acme/webhooks", [1]).status == 400
    assert stack.request("POST", "/tenants/unknown/webhooks", {}).status == 404
    assert stack.request("GET", f"/tenants/acme/webhooks/{uuid4()}").status == 404
    assert count(db, "webhooks") == count(db, "outbox") == 0
    assert stack.request("GET", f"/tenants/globex/webhooks/{post(stack, 'acme')}").status == 404


def commit_and_roll_back(db):
    """Create webhooks, roll back every third, and return the IDs of the others."""
    committed = set()
    for tenant in TENANTS:
        for number in range(9):
            with db.transaction():
                webhook_id = create_webhook(db, tenant, b"{}")
                if number % 3 == 0:
                    raise psycopg.Rollback
                committed.add(str(webhook_id))
    return committed


def post(stack, tenant):
    response = stack.request("POST", f"/tenants/{tenant}/webhooks", {"order": 1})
    assert response.status == 202
    return response.json()["id"]


def with_status(db, status):
    return {str(it) for (it,) in db.execute("SELECT id FROM webhooks WHERE status = %s", (status,))}


def count(db, rows):
    return db.execute(f"SELECT count(*) FROM {rows}").fetchone()[0]


def wait_until_idle(stack, db):
    wait_until(lambda: not with_status(db, "pending"), "every webhook has a result")
    wait_until(lambda: count(db, "outbox") == 0, "the outbox is empty")
    wait_until(lambda: queue_length(stack) == 0, "the queue is empty")


def queue_length(stack):
    return broker_api(stack, "queues/%2F/webhooks")["messages"]


def broker_api(stack, path):
    login = urllib3.make_headers(basic_auth="guest:guest")
    return urllib3.request(
        "GET", f"{stack.broker_url}/api/{path}", headers=login, timeout=60
    ).json()
