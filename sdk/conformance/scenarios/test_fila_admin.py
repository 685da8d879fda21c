"""Fila: every administrative request on a single node."""

import pytest

from suite.checks import has, now_ms
from suite.fila_peer import Code


def test_queue_settings(fila, broker, name):
    def config():
        config = broker.api(f"tanda/queues/{name}")["config"]
        return config | config["retry"] | {f"backoff_{key}": value for key, value in config["retry"].items()}

    scripts = {"on_enqueue": "function on_enqueue(m) end", "on_failure": "function on_failure(m) end"}
    created = {
        "visibility_timeout_ms": 11_000,
        "dedup_window_ms": 12_000,
        "max_attempts": 13,
        "backoff": "exponential",
        "backoff_initial_ms": 1400,
        "backoff_max_ms": 15_000,
        "delivery_durability": "fast",
        "reclaim_grace_ms": 1600,
        "park_dead_letter_after": 17,
    }
    assert fila.admin("create_queue", name=name, script_failure="park", **scripts, **created).ok()["queue_id"]
    has(config(), script_failure="park", **created)
    assert {hook: config()[hook]["text"] for hook in scripts} == scripts
    fila.admin("create_queue", name=name).error("server", Code.QUEUE_ALREADY_EXISTS)

    fila.admin("update_queue", name=name, max_attempts=2).ok()
    has(config(), **(created | {"max_attempts": 2}))
    assert config()["on_failure"]["text"] == scripts["on_failure"]

    changed = {key: value + 1 for key, value in created.items() if isinstance(value, int)}
    changed |= {"backoff": "fixed", "delivery_durability": "committed"}
    script = "function on_enqueue(changed) end"
    fila.admin("update_queue", name=name, on_enqueue=script, on_failure="", **changed).ok()
    has(config(), on_failure=None, **changed)
    assert config()["on_enqueue"]["text"] == script

    fila.admin("delete_queue", name=name).ok()
    assert not broker.exists("queues", name)
    for op in ("delete_queue", "update_queue", "queue_stats"):
        fila.admin(op, name=name).error("server", Code.QUEUE_NOT_FOUND)


def test_statistics_and_listing(fila, name):
    fila.fill(fila.create(name), [b"x"] * 4, fairness_key="acme", weight=5)
    fila.subscribe(name, prefetch=1).next()
    stats = fila.admin("queue_stats", name=name).ok()
    has(stats, depth=3, in_flight=1, active_fairness_keys=1, active_consumers=1, quantum=1, throttles=[])
    [key] = stats["fairness_keys"]
    has(key, key="acme", pending=3, deficit=4, weight=5)
    fila.fill(name, [b"x"] * 2, delay_ms=600_000)
    has(fila.admin("queue_stats", name=name).ok(), depth=5, delayed=2, throttled=0, replication_count=0)
    [listed] = [it for it in fila.admin("list_queues").ok()["queues"] if it["name"] == name]
    has(listed, depth=5, in_flight=1, active_consumers=1)


def test_redrive(fila, broker, name):
    fila.fill(fila.create(name, max_attempts=1), [b"x"] * 3)
    subscription = fila.subscribe(name)
    for delivery in subscription.take(3):
        fila.settle("nack", delivery, error="failed").ok()
    subscription.cancel()
    dlq = f"{name}.dlq"
    broker.wait_for(dlq, depth=3)
    fila.admin("update_queue", name=name, on_enqueue='function on_enqueue(m) error("no") end').ok()
    has(fila.admin("redrive", name=dlq, count=1, reclassify="none").ok(), redriven=1)
    has(fila.admin("redrive", name=dlq, count=0, reclassify="all").ok(), redriven=0, rejected_by_script=2)
    result = fila.admin("redrive", name=dlq, count=0, reclassify="unclassified").ok()
    has(result, redriven=2, left_unclassified=0, rejected_by_script=0)
    fila.admin("redrive", name=name, count=0, reclassify="all").error("server", Code.NOT_A_DLQ)


def test_runtime_configuration(fila, name):
    entries = {f"{name}.a": "é", f"{name}.b": ""}
    for key, value in (entries | {f"other.{name}": "x"}).items():
        fila.admin("set_config", key=key, value=value).ok()
    has(fila.admin("get_config", key=f"{name}.a").ok(), value="é")
    has(fila.admin("list_config", prefix=name).ok(), entries=entries)
    unset = fila.admin("get_config", key=name)
    if unset.outcome().get("error"):
        unset.error("server", Code.INVALID_CONFIG_VALUE)
    else:
        assert unset.ok().get("value") is None


@pytest.mark.parametrize("superadmin", [False, True])
def test_api_keys(connect, fila, broker, name, superadmin):
    expiry = now_ms() + 3_600_000
    key = fila.admin("create_api_key", name=name, expires_at_ms=expiry, superadmin=superadmin).ok()
    has(key, superadmin=superadmin)
    key_id = key["key_id"]
    [listed] = [it for it in fila.admin("list_api_keys").ok()["keys"] if it["key_id"] == key_id]
    has(listed, name=name, expires_at_ms=expiry, superadmin=superadmin)
    assert abs(listed["created_at_ms"] - now_ms()) < 60_000

    permissions = [{"kind": kind, "pattern": f"{name}*"} for kind in ("produce", "consume", "admin")]
    fila.admin("set_acl", key_id=key_id, permissions=permissions).ok()
    has(
        fila.admin("get_acl", key_id=key_id).ok(),
        key_id=key_id,
        superadmin=superadmin,
        permissions=permissions,
    )
    holder = connect.fila(broker, api_key=key["key"])
    holder.create(name)
    if not superadmin:
        holder.admin("list_api_keys").error("server", Code.FORBIDDEN)
    holder.close().ok()

    fila.admin("revoke_api_key", key_id=key_id).ok()
    fila.admin("get_acl", key_id=key_id).error("server", Code.API_KEY_NOT_FOUND)


def test_throttle_statistics(fila, broker, name):
    fila.admin("throttle_stats", name=name, top_buckets=1).error("server", Code.THROTTLE_NOT_FOUND)
    limits = [{"max_deliveries": 2, "window_ms": 600_000}]
    key = [{"kind": "header", "name": "tenant"}, {"kind": "fairness_key"}]
    lenient = {"name": f"{name}-lenient", "limits": limits, "key": [{"kind": "attribute", "name": "none"}]}
    throttles = [{"name": name, "limits": limits, "key": key}, lenient | {"when_key_missing": "unthrottled"}]
    fila.subscribe(fila.create(name), throttles=throttles)
    fila.fill(name, [b"x"] * 5, headers={"tenant": "a"}, fairness_key="k")
    fila.fill(name, [b"x"])
    broker.wait_for(name, in_flight=3, throttled=3)

    stats = fila.admin("throttle_stats", name=name, top_buckets=1).ok()
    has(stats, queues=[name], active_buckets=2, buckets_at_limit=1, waiting=3)
    has(stats["summary"], name=name, limits=limits, when_key_missing="shared", declaring_subscribers=1)
    for part, expected in zip(stats["summary"]["key"], key, strict=True):
        has(part, **expected)
    [busiest] = stats["buckets"]
    for bucket in (busiest, fila.admin("throttle_bucket", name=name, shared=False, values=["a", "k"]).ok()):
        has(bucket, shared=False, values=["a", "k"], counted=[2], waiting=3)
        assert bucket["next_room_at_ms"] > now_ms()
    has(fila.admin("throttle_bucket", name=name, shared=True, values=[]).ok(), shared=True, counted=[1])
    summaries = fila.admin("queue_stats", name=name).ok()["throttles"]
    policies = {it["name"]: it["when_key_missing"] for it in summaries}
    assert policies == {name: "shared", lenient["name"]: "unthrottled"}


def test_cluster_requests_on_a_single_node(fila, broker, name):
    [route] = fila.admin("routes", queues=[fila.create(name), f"{name}-missing"]).ok()["routes"]
    has(route, queue=name)
    assert route["leader_addr"].startswith("127.0.0.1:")
    assert name in [it["queue"] for it in fila.admin("routes", queues=[]).ok()["routes"]]

    fila.admin("set_rebalancing", mode="paused", pause_ms=600_000).ok()
    status = fila.admin("cluster_status").ok()
    has(status, rebalancing="paused")
    assert 500_000 < status["pause_ends_at_ms"] - now_ms() <= 601_000
    assert [node["state"] for node in status["nodes"]] == ["up"]
    for mode in ("disabled", "enabled"):
        fila.admin("set_rebalancing", mode=mode).ok()
        has(fila.admin("cluster_status").ok(), rebalancing=mode)

    unknown = str(2**64 - 1)
    fila.admin("drain_node", node_id=unknown, drain=True).error("server", Code.NODE_NOT_FOUND)
    fila.admin("move_queue_leader", name=name, node_id=unknown).error("server", Code.NODE_NOT_FOUND)
