"""`tanda throttle limit`: the override of one bucket."""

import json
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
import requests

from broker import ADMIN_KEY, AUTHENTICATION, Broker
from checks import HOUR_MS, having
from client import TIMEOUT_S, Json
from clients import Clients, FullBroker
from cluster import Cluster
from deployment import PRUNE, Deployment

Start = Callable[..., Broker]


def hourly(amount: int) -> Json:
    return {"max_deliveries": amount, "window_ms": HOUR_MS}


def throttle(name: str, amount: int, key: str = "fairness-key") -> Json:
    return {"name": name, "key": [key], **hourly(amount)}


def limit(broker: Broker, name: str, limits: str, *flags: str, status: int = 0) -> str:
    return broker.tanda("throttle", "limit", name, "--bucket=acme", limits, *flags, status=status)


def fill(clients: Clients, queue: str, spec: Json) -> None:
    """Gives acme eight jobs of cost 10."""
    clients.create(queue, {"throttles": [spec], "cost-header": "cost"})
    for _ in range(8):
        clients.send(queue, "acme", {"tenant": "acme", "cost": "10"}, "acme")


def expect(clients: Clients, queue: str, *bodies: str) -> None:
    """The throttles allow these messages, and no more."""
    assert sorted(clients.get(queue, auto_ack=True)[2].decode() for _ in bodies) == [*bodies]
    assert clients.amqp.basic_get(queue)[0] is None


@pytest.mark.parametrize("key", ["fairness-key", "header:tenant"])
def test_an_override_changes_one_bucket_for_queued_jobs(
    clients: Clients, name: str, key: str
) -> None:
    broker = clients.broker
    fill(clients, name, throttle(name, 2, key))
    for _ in range(3):
        clients.send(name, "beta", {"tenant": "beta"}, "beta")
    limit(broker, name, "1/1h")
    expect(clients, name, "acme", "beta", "beta")
    limit(broker, name, "none")
    expect(clients, name, "acme")
    limit(broker, name, "4/1h")
    expect(clients, name, "acme", "acme")
    assert "(at most 4 in 1h, with an override)" in broker.tanda("queue", "explain", name)
    url = f"--url=http://127.0.0.1:{broker.ports['http']}"
    assert "4/4 in 1h" in broker.tanda("throttle", "show", name, url)
    assert "4/4 in 1h" in broker.tanda("throttle", "bucket", name, "acme", url)
    limit(broker, name, "5000/1h")
    expect(clients, name, *["acme"] * 4)


@pytest.mark.parametrize("declared", [1000, 5000])
@pytest.mark.parametrize("window", ["30m", "1h", "2h"])
def test_a_lowered_limit_counts_earlier_deliveries(
    clients: Clients, name: str, declared: int, window: str
) -> None:
    fill(clients, name, throttle(name, declared) | {"counts": "cost"})
    for _ in range(2):
        clients.get(name, auto_ack=True)
    limit(clients.broker, name, f"25/{window}")
    expect(clients, name)
    limit(clients.broker, name, f"35/{window}")
    expect(clients, name, "acme")


def test_a_consumers_limit_applies_in_every_queue(clients: Clients, name: str) -> None:
    fill(clients, name, throttle(name, 2))
    clients.create(f"{name}-idle", {})
    arguments = {"x-throttles": [throttle(name, 2)]}
    tag = clients.amqp.basic_consume(f"{name}-idle", print, arguments=arguments)
    assert "consumers declare 2 in 1h" in limit(clients.broker, name, "3/1h")
    expect(clients, name, "acme", "acme")
    clients.amqp.basic_cancel(tag)
    expect(clients, name, "acme")


def test_a_wrong_request_changes_nothing(clients: Clients, name: str) -> None:
    broker = clients.broker
    clients.create(name, {"throttles": [throttle(name, 2)]})
    path = f"throttles/{name}/limits"
    for window_ms in range(1, 9):
        limits = [{"max_deliveries": 1, "window_ms": window_ms}]
        broker.api("PUT", path, {"bucket": [f"{window_ms}:é"], "limits": limits})
    before = broker.api("GET", "throttle-limits")
    for change, text in [
        ({}, "8 are allowed"),
        ({"bucket": []}, "one value for each part"),
        ({"bucket": ["a", "b"]}, "one value for each part"),
        ({"bucket": "acme"}, "array of strings"),
        ({"bucket": ["a" * 256]}, "255 are allowed"),
        ({"limits": None}, "must be an array"),
        ({"limits": [hourly(0)]}, "1 or more"),
        ({"limits": [hourly(-1)]}, "-1"),
        ({"limits": [hourly(2**40)]}, str(2**40)),
        ({"limits": [hourly(1), hourly(2)]}, "never reached"),
        ({"limits": [{**hourly(1), "counts": "cost"}]}, "unknown field"),
        ({"vhost": "other"}, "unknown field"),
    ]:
        status, answer = broker.http("PUT", path, {"bucket": ["a"], "limits": [hourly(1)]} | change)
        assert (status, text in answer["error"]["message"]) == (400, True), answer
    for query in ["dry_run=true", "vhost=%2F&vhost=other"]:
        assert broker.http("PUT", f"{path}?{query}", {"bucket": ["1:é"], "limits": []})[0] == 400
    assert "no throttle named" in limit(broker, "misspelled", "1/1s", status=3)
    assert "like 600/1m" in limit(broker, name, "600", status=2)
    assert broker.api("GET", "throttle-limits") == before
    # The bucket's previous window makes room for its new one.
    changed = broker.api("PUT", path, {"bucket": ["8:é"], "limits": [hourly(1)]})
    assert changed["previous_limits"] == limits


@pytest.mark.parametrize("shards", [1, 2])
def test_an_override_and_its_window_survive_a_crash_and_a_restore(
    start_broker: Start, tmp_path: Path, shards: int
) -> None:
    broker = start_broker(f"--shards={shards}")
    with Clients(broker) as clients:
        fill(clients, "jobs", throttle("api", 1) | {"window_ms": 1})
        limit(broker, "api", "3/1h")
        expect(clients, "jobs", "acme", "acme", "acme")
    broker.restart()
    with Clients(broker) as clients:
        expect(clients, "jobs")
    broker.tanda("backup", "saved")
    broker.kill()
    (tmp_path / "data").rename(tmp_path / "old")
    broker.tanda("restore", "saved", "--data-dir=data")
    with Clients(start_broker()) as clients:
        clients.update("jobs", {"throttles": None})
        clients.update("jobs", {"throttles": [throttle("api", 100)]})
        expect(clients, "jobs")
        limit(clients.broker, "api", "4/1h")
        expect(clients, "jobs", "acme")


def test_groups_share_an_override_of_cost_through_a_failover(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, node=FullBroker)
        stack.callback(cluster.remove)
        cluster.form()
        with Clients(cluster.nodes[0]) as clients:
            for queue in "ab":
                fill(clients, queue, throttle("api", 10) | {"counts": "cost"})
            limit(cluster.nodes[1], "api", "35/1h")
            clients.get("a", auto_ack=True)
            expect(clients, "b", "acme", "acme")
        cluster.leader(None).kill()
        cluster.repair()
        with Clients(cluster.nodes[2]) as clients:
            expect(clients, "a")
            limit(clients.broker, "api", "2000/1h")
            expect(clients, "a", *["acme"] * 7)


@pytest.mark.parametrize("broker_wide", ["false", "true"])
def test_an_override_stays_in_its_virtual_host(start_broker: Start, broker_wide: str) -> None:
    broker = start_broker(f"--throttles-broker-wide={broker_wide}")
    shop = ("--vhost=shop", f"--url=http://127.0.0.1:{broker.ports['http']}")
    with Clients(broker) as clients:
        fill(clients, "jobs", throttle("api", 1))
        broker.tanda("vhost", "create", "shop")
        assert "no throttle named" in limit(broker, "api", "2/1h", *shop, status=3)
        broker.tanda("queue", "create", "jobs", *shop)
        broker.tanda("policy", "set", "p", "^jobs$", "--throttle=api=1/1h;key=fairness-key", *shop)
        limit(broker, "api", "2/1h", *shop)
        for _ in range(2):
            broker.tanda("send", "jobs", "job", "--tenant=acme", *shop)
        broker.tanda("consume", "jobs", "--count=2", "--ack", *shop)
        assert "2/2 in 1h" in broker.tanda("throttle", "show", "api@shop", *shop)
        expect(clients, "jobs", "acme")
        clients.http("DELETE", "vhosts/shop")
        assert "tanda_throttle_limits" not in Deployment(broker).export()


def test_definitions_and_tenant_commands_have_overrides(start_broker: Start) -> None:
    broker = start_broker()
    deployment = Deployment(broker)

    def file(amount: int, *buckets: str) -> Json:
        pairs = (it.split("/") for it in buckets)
        entries = [{"throttle": a, "bucket": [b], "limits": [hourly(amount)]} for a, b in pairs]
        return {"tanda_throttle_limits": entries}

    def stored() -> list[str]:
        entries = json.loads(broker.tanda("throttle", "overrides", "--json"))
        return [f"{it['throttle']}/{it['bucket'][0]}" for it in entries]

    deployment.run(file(5, "api/acme", "api/beta", "api/old", "region/acme"), verb="import")
    deployment.unchanged(file(0, "api/acme"), status=1)
    no_bucket = {"tanda_throttle_limits": [{"throttle": "api", "limits": [hourly(1)]}]}
    assert '"bucket" is missing' in deployment.unchanged(no_bucket, status=1)
    assert "twice" in deployment.unchanged(file(1, "api/a", "api/a"), status=1)
    deployment.unchanged({"policies": []}, *PRUNE, "--yes", status=0)
    deployment.apply(file(2, "api/acme", "region/acme"), *PRUNE, "--yes", "--keep=^api/beta$")
    assert stored() == ["api/acme", "api/beta", "region/acme"]
    with Clients(broker) as clients:
        fill(clients, "jobs", throttle("api", 1))
        clients.create("other", {"throttles": [throttle("region", 1, "header:region")]})
        expect(clients, "jobs", "acme", "acme")
    assert broker.api("GET", "tenants/acme")["throttle_limits"] == [having(throttle="api")]
    for command in ["show acme", "remove acme --dry-run", "remove acme --yes"]:
        assert "2 in 1h" in broker.tanda("tenant", *command.split())
    assert 'stays, because throttle "region"' in broker.tanda("tenant", "remove", "acme", "--yes")
    assert stored() == ["api/beta", "region/acme"]


def test_an_override_needs_the_permission_to_set_policies(start_broker: Start) -> None:
    broker = start_broker(AUTHENTICATION, "--throttles-require-permission=true")

    def call(user: str, method: str, path: str, body: Json | None = None) -> requests.Response:
        url = f"http://127.0.0.1:{broker.ports['http']}/api/{path}"
        login = (user, "pw" if user else ADMIN_KEY)
        return requests.request(method, url, json=body, auth=login, timeout=TIMEOUT_S)

    broker.api("POST", "queues/jobs/settings", {"throttles": [throttle("api", 1)]})
    broker.tanda("vhost", "create", "shop")
    body = {"bucket": ["acme"], "limits": [hourly(2)]}
    for user, tags, configure, sets, lists in [
        ("owner", "policymaker", "^(api|jobs)$", 200, 200),
        ("namer", "policymaker", "^api$", 403, 200),
        ("other", "policymaker", "^jobs$", 403, 200),
        ("monitor", "monitoring", ".*", 403, 200),
        ("worker", "management", ".*", 403, 403),
    ]:
        call("", "PUT", f"users/{user}", {"password": "pw", "tags": tags}).raise_for_status()
        permissions = {"configure": configure, "write": ".*", "read": ".*"}
        call("", "PUT", f"permissions/%2F/{user}", permissions).raise_for_status()
        assert call(user, "PUT", "tanda/throttles/api/limits", body).status_code == sets
        assert call(user, "PUT", "tanda/throttles/api/limits?vhost=shop", body).status_code == 403
        assert call(user, "GET", "tanda/throttle-limits").status_code == lists
        tenant = call(user, "GET", "tanda/tenants/acme").json()
        assert bool(tenant["throttle_limits"]) == (lists == 200)
