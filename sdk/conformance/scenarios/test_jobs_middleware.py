"""Named jobs: the send middleware also decides the tenant of a job that is stored later."""

import pytest

from suite.checks import has
from suite.jobs import url_of

ARGS = {"text": "x"}


def stored(broker, queue):
    return broker.api(f"tanda/queues/{queue}/messages")["messages"]


@pytest.fixture
def sender_of(open_jobs, broker, name):
    def open_one(tenant):
        sender = open_jobs(url_of(broker), middleware=True, middleware_tenant=tenant)
        sender.define("a", name, unique=True)
        return sender

    return open_one


@pytest.mark.parametrize("is_listed", [False, True])
def test_a_schedule_takes_only_its_tenant_from_the_middleware(sender_of, broker, name, is_listed):
    entry = {"name": "a", "schedule": name, "cron": "@yearly", "args": ARGS}
    sender_of(None).call("schedule", **entry).ok()
    if is_listed:
        sender_of("acme").call("set_schedules", application=name, schedules=[entry]).ok()
    else:
        sender_of("acme").call("schedule", **entry).ok()
    broker.api(f"tanda/queues/{name}/schedules/{name}/run", "POST", {})
    [job] = stored(broker, name)
    assert (job["fairness_key"], job["headers"]["tanda-unique"]) == ("acme", "1:a:4:acme:x")
    assert "seen" not in job["headers"]


def test_the_tenants_of_a_middleware_never_share_a_schedule(sender_of):
    entry = {"name": "a", "schedule": "daily", "cron": "@yearly", "args": ARGS}
    sender_of("acme").call("schedule", **entry).ok()
    sender_of("globex").call("schedule", **entry).error("http", "schedule_taken")


@pytest.mark.parametrize("items", [[], [{"text": "1"}]])
def test_a_final_job_passes_through_the_middleware_once(sender_of, broker, name, items):
    sender = sender_of("acme")
    sender.call("send_batch", name="a", batch="b", items=items, final={"name": "a", "args": ARGS}).ok()
    worker = sender.start("a")
    for _ in items:
        worker.run()
    has(worker.next(), tenant="acme")
    [final] = stored(broker, name)
    has(final["headers"], seen="ab", **{"tanda-unique": "1:a:4:acme:x"})


@pytest.mark.parametrize("of_relay", [None, "", "other"])
def test_a_relay_keeps_the_tenant_of_a_prepared_message(sender_of, broker, name, of_relay):
    relay = sender_of(of_relay)
    for tenant in ("acme", "globex"):
        message = sender_of(tenant).call("prepare", name="a", args=ARGS, idempotency_key="k").ok()
        has(message, fairness_key=tenant, idempotency_key=f"1:a:{len(tenant)}:{tenant}:k")
        has(message["headers"], seen="ab")
        has(relay.call("send_message", message=message).ok(), duplicate=False)
    found = {(it["fairness_key"], it["headers"]["tanda-unique"]) for it in stored(broker, name)}
    assert found == {("acme", "1:a:4:acme:x"), ("globex", "1:a:6:globex:x")}


def test_a_relay_gives_its_tenant_to_a_message_without_one(sender_of, broker, name):
    message = sender_of(None).call("prepare", name="a", args=ARGS).ok()
    sender_of("acme").call("send_message", message=message).ok()
    assert [it["fairness_key"] for it in stored(broker, name)] == ["acme"]
