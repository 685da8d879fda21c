"""Data of format version 10. The fixtures' README describes it."""

import pytest

from broker import unpack
from client import TIMEOUT_S
from clients import Clients
from test_configured_users import call
from test_reports import Application

# The entries that the fixture's node has applied, with a changed tag for `guest`.
USERS = """
[[users]]
name = "guest"
password_hash = "c2FsdDRwMuw4kgNZhm0cEYx1m4NAR6BCdplxDdFbnDjbRIKq"
tags = ["administrator", "changed"]
permissions = [{ vhost = "/", configure = ".*", write = ".*", read = ".*" }]

[[users]]
name = "removed"
password_hash = "c2FsdDRwMuw4kgNZhm0cEYx1m4NAR6BCdplxDdFbnDjbRIKq"
"""


@pytest.mark.parametrize("source", ["data", "backup"])
def test_keys_pauses_and_users_keep_their_meaning(start_broker, tmp_path, source):
    unpack("tenants-10", source, tmp_path)
    (tmp_path / "tanda.toml").write_text(USERS)
    broker = start_broker("--clock-trust-after-reboot=false", "--config=tanda.toml")
    users = {it["name"]: it["tags"] for it in call(broker, "GET users").json()}
    assert users == {"guest": ["administrator", "changed"], "early": [], "late": []}
    with Clients(broker) as clients:
        clients.create("new", {})
        for name in ["early", "late"]:
            login = broker.api("POST", f"users/{name}/authenticate", {"password": "test12"})
            assert login["ok"]
            for tenant in ["acme", "globex", "initech"]:
                headers = {"x-fairness-key": tenant, "x-idempotency-key": "invoice-17"}
                clients.publish(name, tenant, headers=headers)
            bodies = [clients.amqp.basic_get(name, True)[2] for _ in range(4)]
            assert set(bodies[:3]) == {b"acme", b"globex", b"initech"}
            assert bodies[3] is None
            clients.send("new", "paused", key=name)
        assert clients.amqp.basic_get("new", True)[2] is None
        broker.tanda("tenant", "resume", "early")
        assert clients.amqp.basic_get("new", True)[2] == b"paused"


@pytest.mark.parametrize("source", ["data", "backup"])
def test_batches_keep_their_rule_and_their_replaced_jobs(start_broker, tmp_path, source):
    unpack("batches-10", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false")
    with Clients(broker) as clients:
        for name in ["early", "late"]:
            batch = broker.api("GET", f"queues/{name}/batches/doc?fairness_key=acme")
            assert (batch["state"], batch["failed"]) == ("failed", 1)
            broker.tanda("redrive", name)
            clients.expect(name, "part")
            clients.expect("done", name)
            clients.expect(f"{name}-debounced", "second")
            clients.expect("done", f"{name}-debounced")


@pytest.mark.parametrize("source", ["data", "backup"])
def test_reports_keep_their_values_and_their_links(start_broker, tmp_path, source):
    unpack("reports-10", source, tmp_path)
    broker = start_broker("--clock-trust-after-reboot=false", "--auth-enabled=false")
    grants = [it["grants"] for it in broker.api("GET", "keys")]
    assert grants == [[{"kind": "track", "pattern": it}] for it in ("early", "late")]
    for name in ["early", "late"]:
        with Application(broker, name) as jobs, jobs.start():
            good = jobs.echo.handle_of(idempotency_key="good", tenant="acme")
            bad = jobs.echo.handle_of(idempotency_key="bad news", tenant="acme")
            parent = jobs.split.handle_of(idempotency_key="abc", tenant="acme")
            assert jobs.result(good, timeout=TIMEOUT_S) == "good"
            assert "bad news" in jobs.inspect(bad).error
            assert jobs.result(parent, timeout=TIMEOUT_S) == "ABC"
