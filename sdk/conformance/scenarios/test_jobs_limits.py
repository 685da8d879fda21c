"""Named jobs: a queue's limits in the application's code."""

import pytest

from suite.checks import has

HOUR_MS = 3_600_000


def rate(limit, each="tenant"):
    return {"limit": limit, "per_ms": HOUR_MS, "each": each}


def settings_of(broker, queue):
    return broker.api(f"tanda/queues/{queue}/settings")["settings"]


def limits_of(broker, queue):
    """The limit of each throttle, including those of policies, and that of a tenant's running jobs."""
    settings = settings_of(broker, queue)
    throttles = {it["name"]: it["max_deliveries"] for it in settings["throttles"]["value"] or ()}
    return throttles, settings["max-in-flight-per-key"]["value"]


def throttle(name, limit):
    return {"name": name, "max_deliveries": limit, "window_ms": HOUR_MS}


@pytest.mark.parametrize("creator", ["send", "worker", "apply_queues"])
def test_a_missing_queue_gets_its_limits_and_the_settings_of_named_jobs(jobs, broker, name, creator):
    jobs.define("a", name)
    jobs.call("queue", name=name, rate=rate(10), running_per_tenant=4).ok()
    assert not broker.exists("queues", name)
    if creator == "send":
        jobs.send("a")
    elif creator == "worker":
        jobs.start("a")
    else:
        jobs.call("apply_queues").ok()
    broker.wait_for(name, in_flight=0)
    assert limits_of(broker, name) == ({f"{name}.rate": 10}, 4)
    has(broker.api(f"tanda/queues/{name}/job-settings"), max_attempts=35, batch_header="tanda-batch")


@pytest.mark.parametrize(
    ("limits", "tenants"),
    [
        ({"rate": rate(1)}, ["acme", "globex"]),
        ({"rate": rate(1, "queue")}, ["acme"]),
        ({"running_per_tenant": 1}, ["acme", "globex"]),
    ],
    ids=["rate-per-tenant", "rate", "running"],
)
def test_a_limit_holds_over_a_backlog(jobs, broker, name, limits, tenants):
    jobs.define("a", name)
    for tenant in ["acme", "acme", "globex", "globex"]:
        jobs.send("a", tenant=tenant)
    jobs.call("queue", name=name, **limits).ok()
    jobs.call("apply_queues").ok()
    worker = jobs.start("a", concurrency=4)
    assert sorted(worker.next()["tenant"] for _ in tenants) == tenants
    broker.wait_for(name, in_flight=len(tenants), depth=4 - len(tenants))


def test_only_apply_queues_changes_a_queue_and_only_the_declared_limits(jobs, broker, name):
    own = [throttle(f"{name}.rate", 1), throttle(f"{name}.api", 7)]
    created = {"throttles": own, "max-in-flight-per-key": 2, "priority-header": "rank"}
    broker.api(f"tanda/queues/{name}/settings", "POST", created)
    policy = {"pattern": f"^{name}$", "definition": {"throttles": [throttle(f"{name}.policy", 9)]}}
    broker.api(f"policies/%2F/{name}", "PUT", policy | {"apply-to": "all"})
    jobs.define("a", name)
    jobs.call("queue", name=name, rate=rate(10)).ok()
    jobs.send("a")
    jobs.start("a").run()
    before = settings_of(broker, name)
    assert limits_of(broker, name)[0][f"{name}.rate"] == 1

    jobs.call("apply_queues").ok()
    after = settings_of(broker, name)
    changed = {it for it in after if after[it] != before[it]}
    # A throttle for each tenant implies a default of the setting `fairness-key`.
    assert changed == {"throttles", "fairness-key"}
    has(after["fairness-key"], source="default")
    jobs.call("apply_queues").ok()
    assert settings_of(broker, name) == after
    broker.api(f"policies/%2F/{name}", "DELETE")
    assert limits_of(broker, name) == ({f"{name}.rate": 10, f"{name}.api": 7}, 2)


@pytest.mark.also_fake
def test_a_declaration_that_cannot_hold_is_refused(jobs, name):
    jobs.call("queue", name=name, running_per_tenant=1).ok()
    for declaration, advice in [
        ({"name": name, "running_per_tenant": 2}, "declare it once"),
        ({"name": f"{name}.dlq", "running_per_tenant": 1}, "policy"),
        ({"name": f"{name}-2", "rate": rate(0)}, "limit"),
        ({"name": f"{name}-2", "rate": rate(1) | {"per_ms": 0}}, "per"),
    ]:
        assert advice in jobs.call("queue", **declaration).outcome()["error"]["message"].lower()
