"""An operation on one tenant, or on the largest, does no work for each of the others."""

import pytest
from tanda import fila

TENANTS = 9000


@pytest.fixture
def crowded(broker, clients, name):
    """Each tenant has one job, except that `large-N` has N."""
    broker.tanda("queue", "create", name)
    keys = [f"t{it}" for it in range(TENANTS - 30)]
    keys += [f"large-{it}" for it in range(2, 32) for _ in range(it)]
    clients.fila.producer.send_batch(fila.Message(name, b"", fairness_key=it) for it in keys)
    yield name
    broker.tanda("queue", "delete", name, "--yes")


def test_the_largest_tenants_have_the_numbers_of_the_whole_list(broker, crowded):
    path = f"vhosts/%2F/queues/{crowded}/stats"
    whole = {it["key"]: it for it in broker.api("GET", path)["fairness_keys"]}
    top = broker.api("GET", f"{path}?top=10")
    assert sorted(it["pending"] for it in top["fairness_keys"]) == list(range(22, 32))
    assert top["fairness_keys_omitted"] == TENANTS - 10
    one = broker.api("GET", f"{path}?fairness_key=t8000")["fairness_keys"]
    assert len(one) == 1
    for it in top["fairness_keys"] + one:
        exact = whole[it["key"]]
        assert it == exact | {"due_share": pytest.approx(exact["due_share"], rel=0.01)}


def test_queue_show_prints_the_largest_tenants_and_counts_the_others(broker, crowded):
    lines = broker.tanda("queue", "show", crowded).splitlines()
    assert [it.split()[0] for it in lines[-21:-1]] == [f"large-{it}" for it in range(31, 11, -1)]
    assert lines[-1].startswith("and 8,980 more tenants")


@pytest.mark.parametrize("delay", [None, 3600])
def test_a_removal_examines_only_the_jobs_of_its_tenant(broker, clients, crowded, delay):
    job = fila.Message(crowded, b"", fairness_key="large-3", delay=delay)
    clients.fila.producer.send(job)
    path = f"queues/{crowded}/removals"
    task = broker.api("POST", path, {"filter": {"fairness_key": "large-3"}})
    while task["state"] == "running":
        task = broker.api("GET", f"{path}/{task['id']}")
    assert (task["examined"], task["removed"]) == (4, 4)
