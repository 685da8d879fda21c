"""Concurrent removals."""

from concurrent.futures import ThreadPoolExecutor

from tanda import fila
from tanda.management import Filter, Management

from clients import Clients, FullBroker


def manage(broker: FullBroker) -> Management:
    return Management(f"http://127.0.0.1:{broker.ports['http']}")


def test_overlapping_removals_take_each_message_once(
    broker: FullBroker, clients: Clients, name: str
) -> None:
    management = manage(broker)
    management.ensure_queue(name)
    # Each removal needs several slices, so that they alternate in the engine.
    clients.fila.producer.send_batch(
        fila.Message.json(name, n, fairness_key=str(n % 4), headers={"part": str(n % 3)})
        for n in range(6000)
    )
    filters = [Filter(header=["part:0"]), *(Filter(fairness_key=it) for it in "012012")]
    with ThreadPoolExecutor(len(filters)) as pool:
        results = list(pool.map(lambda it: management.remove(name, it), filters))
    assert (sum(it.removed for it in results), sum(it.skipped for it in results)) == (5000, 0)
    assert management.remove(name, {"fairness_key": "3"}, dry_run=True).matched == 1000
    assert management.purge(name) == 1000


def test_a_tenant_at_its_limit_blocks_no_other(
    broker: FullBroker, clients: Clients, name: str
) -> None:
    management = manage(broker)
    management.ensure_queue(name)
    keys = [name] * 3000 + ["other"]
    clients.fila.producer.send_batch(fila.Message.json(name, 0, fairness_key=it) for it in keys)
    slow = {"filter": {"fairness_key": name}, "rate": 1}
    statuses = [broker.http("POST", f"queues/{name}/removals", slow)[0] for _ in range(33)]
    assert statuses == [201] * 32 + [429]
    assert management.remove(name, {"fairness_key": "other"}).removed == 1
    management.purge(name)
