"""Finding a named job by the idempotency key that the application has passed."""

from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from broker import Broker
from checks import until
from clients import Clients, FullBroker
from cluster import Cluster


@pytest.mark.parametrize("dedup_key", ["idempotency-key", "fairness-key,idempotency-key"])
def test_a_job_is_found_in_every_state(start_broker: Callable[..., Broker], dedup_key: str) -> None:
    broker = start_broker()
    settings = ["--type-header=tanda-job", "--max-attempts=1", f"--dedup-key={dedup_key}"]
    broker.tanda("queue", "create", "jobs", *settings)

    def send(name: str, tenant: str, key: str) -> str:
        stored = f"--idempotency-key={len(name)}:{name}:{len(tenant)}:{tenant}:{key}"
        options = [f"--tenant={tenant}", f"--header=tanda-job={name}", stored]
        address = f"--addr=127.0.0.1:{broker.ports['fila']}"
        return broker.tanda("send", "jobs", address, *options, "{}").split()[0]

    def find(tenant: str, key: str) -> list[str]:
        found = broker.api("GET", f"tenants/{tenant}/messages/{key}")["messages"]
        return [it["id"] for it in found]

    first = send("invoice", "acme", "7")
    second = send("reminder", "acme", "7")
    broker.restart()
    assert find("acme", "7") == [first, second]
    assert find("globex", "7") == find("acme", "8") == []
    path = "queues/jobs/messages/7?by=idempotency_key&fairness_key=acme"
    status, answer = broker.http("GET", path)
    assert status == 409
    assert '["invoice", "reminder"]' in answer["error"]["message"]

    with Clients(broker) as clients:
        clients.amqp.basic_ack(clients.get("jobs")[0].delivery_tag)
        clients.fail("jobs")
        clients.wait_for_depth("jobs.dlq", 1)
        clients.wait_for_depth("jobs", 0)
    assert find("acme", "7") == [first, second]

    third = send("report", "acme", "8")
    assert third in broker.tanda("tenant", "show", "acme", "--idempotency-key=8")
    shown = broker.tanda("message", "show", "jobs", "--tenant=acme", "--idempotency-key=8")
    assert third in shown
    assert "6:report:4:acme:8" in shown


def test_an_error_says_what_the_search_lacks(start_broker: Callable[..., Broker]) -> None:
    broker = start_broker()
    broker.tanda("queue", "create", "jobs", "--type-header=tanda-job", "--batch-header=batch")
    address = f"--addr=127.0.0.1:{broker.ports['fila']}"
    for tenant in ("acme", "globex"):
        broker.tanda("send", "jobs", address, f"--tenant={tenant}", "--header=batch=june", "{}")
    show = ["message", "show", "jobs", "--idempotency-key=7"]
    assert "--tenant" in broker.tanda(*show, status=3)
    assert "its whole key" in broker.tanda(*show, "--tenant=acme", status=3)
    for command in (["show"], ["cancel", "--dry-run"]):
        assert '["acme", "globex"]' in broker.tanda("batch", *command, "jobs", "june", status=3)
    assert "has no batch" in broker.tanda("batch", "show", "jobs", "may", status=3)


def test_every_node_of_a_cluster_finds_the_job(tmp_path: Path) -> None:
    with ExitStack() as stack:
        cluster = Cluster(tmp_path, node=FullBroker)
        stack.callback(cluster.remove)
        cluster.form()
        first = cluster.nodes[0]
        until(lambda: first.http("POST", "queues/jobs/settings", {})[0] in (201, 409), "it exists")
        options = ["--tenant=acme", "--header=tanda-job=mail", "--idempotency-key=4:mail:4:acme:7"]
        first.tanda("send", "jobs", f"--addr=127.0.0.1:{first.ports['fila']}", *options, "{}")
        for node in cluster.nodes:
            assert len(node.api("GET", "tenants/acme/messages/7")["messages"]) == 1
            assert node.api("GET", "tenants")["since_ms"]
