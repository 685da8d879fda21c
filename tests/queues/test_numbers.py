"""A queue's first seconds, throttles of one name, paused tenants, and the events of jobs."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from broker import Broker
from checks import having, until
from client import Json
from clients import Clients, FullBroker
from cluster import Cluster


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    nodes = Cluster(tmp_path, node=FullBroker)
    try:
        nodes.form()
        yield nodes
    finally:
        nodes.remove()


def failures(node: Broker, queue: str) -> list[int]:
    status, history = node.http("GET", f"queues/{queue}/history?step=1&age=600")
    return [it["failures"]["total"] for it in history["samples"]] if status == 200 else []


def fail_three(clients: Clients, queue: str) -> None:
    clients.create(queue, {"max-attempts": 1})
    for _ in range(3):
        clients.send(queue, "x")
        clients.fail(queue)
    clients.wait_for_depth(f"{queue}.dlq", 3)


def summaries(clients: Clients, queue: str, kind: str) -> list[str]:
    events = clients.broker.api("GET", f"events?queue={queue}")["events"]
    return [it["summary"] for it in reversed(events) if it["kind"] == kind]


def run_task(clients: Clients, path: str, body: Json) -> None:
    task = clients.broker.api("POST", path, body)["id"]
    until(lambda: clients.broker.api("GET", f"{path}/{task}")["state"] == "done", "it is done")


def check_variants(clients: Clients, name: str) -> None:
    limits = [{"max_deliveries": 5, "window_ms": 1000}]
    keys = {"": [], "fairness-key": ["fairness-key"], "header:to": ["header:to"]}
    for index, key in enumerate(keys.values()):
        throttle = {"name": name, "limits": limits} | ({"key": key} if key else {})
        clients.create(f"{name}{index}", {"throttles": [throttle]})
    for index, key in enumerate(keys):
        state = clients.broker.api("GET", f"throttles/{name}?counts=deliveries&key={key}")
        assert state["queues"] == [f"{name}{index}"]
    for query, status in [("key=header:other", 404), ("counts=cost", 404), ("counts=x", 400)]:
        assert clients.broker.http("GET", f"throttles/{name}?{query}")[0] == status


def check_pauses(clients: Clients, name: str) -> None:
    here, everywhere, free = (f"{name}-{it}" for it in "abc")
    clients.create(name, {})
    for tenant in (here, everywhere, free):
        clients.send(name, "x", key=tenant)
    clients.http("PUT", f"queues/%2F/{name}/pause", {"fairness_key": here})
    clients.http("PUT", f"tanda/tenants/{everywhere}/pause", {})

    def paused() -> Json:
        tenants = clients.broker.api("GET", f"tenants?queue={name}")["tenants"]
        return {it["key"]: it["paused"] for it in tenants}

    until(lambda: paused() == {here: True, everywhere: True, free: False}, "both are marked")
    output = clients.broker.tanda("tenant", "list", name)
    paused_line = output.partition("these tenants are paused:")[2].splitlines()[0]
    assert [it in paused_line for it in (here, everywhere, free)] == [True, True, False]
    # Other tests share this broker, and all their queues would list this pause.
    clients.broker.api("DELETE", f"tenants/{everywhere}/pause")


def test_the_history_of_a_new_queue_starts_at_zero(clients: Clients, name: str) -> None:
    fail_three(clients, name)
    totals = failures(clients.broker, name)
    assert (totals[0], totals[-1]) == (0, 3)
    first = clients.broker.api("GET", f"queues/{name}.dlq/history")["samples"][0]
    assert first == having(messages=0)


def test_each_throttle_of_a_name_can_be_read(clients: Clients, name: str) -> None:
    check_variants(clients, name)


def test_the_list_of_tenants_marks_pauses(clients: Clients, name: str) -> None:
    check_pauses(clients, name)


def test_three_nodes_have_the_same_numbers_and_invent_no_zero(cluster: Cluster) -> None:
    with Clients(cluster.nodes[1]) as clients:
        fail_three(clients, "jobs")
        for node in cluster.nodes:
            # A node that joined an instant ago needs another node's first sample.
            until(lambda node=node: failures(node, "jobs")[:1] == [0], "the history starts at zero")
            assert failures(node, "jobs")[-1] == 3
        check_variants(clients, "api")
        check_pauses(clients, "mail")
    for node in cluster.nodes:
        node.kill()
    cluster.repair()
    for node in cluster.nodes:
        path = "queues/jobs.dlq/history?step=1&age=600"
        until(lambda node=node, path=path: node.http("GET", path)[0] == 200, "it has a leader")
        assert {it["messages"] for it in node.api("GET", path)["samples"]} == {3}


def test_tasks_report_their_results_as_events(clients: Clients, name: str) -> None:
    fail_three(clients, name)
    for dry_run in (True, False):
        run_task(clients, f"queues/{name}.dlq/redrives", {"count": 2, "dry_run": dry_run})
    assert summaries(clients, f"{name}.dlq", "redrive") == [
        "started a redrive",
        "a redrive finished: moved 2 jobs",
    ]
    assert summaries(clients, name, "redrive") == ["received 2 jobs from a redrive"]
    run_task(clients, f"queues/{name}/removals", {"filter": {"state": "ready"}, "count": 1})
    assert summaries(clients, name, "removal")[-1] == "a removal finished: removed 1 job"


def test_cancellations_and_releases_are_events(clients: Clients, name: str) -> None:
    clients.create(name, {"batch-header": "batch"})
    address = f"--addr=127.0.0.1:{clients.broker.ports['fila']}"
    clients.broker.tanda("send", name, address, "--delay=1h", "x")
    (job,) = clients.broker.api("GET", f"queues/{name}/messages")["messages"]
    path = f"queues/{name}/messages/{job['id']}"
    clients.broker.api("POST", f"{path}/release")
    clients.broker.api("DELETE", path)
    assert clients.broker.http("DELETE", path)[0] == 404
    clients.send(name, "x", {"batch": "b"})
    clients.broker.api("POST", f"queues/{name}/batches/b/cancel")
    assert summaries(clients, name, "release") == [f"released the job {job['id']}"]
    assert summaries(clients, name, "cancellation") == [
        f"cancelled the job {job['id']}",
        "cancelled a batch",
    ]
