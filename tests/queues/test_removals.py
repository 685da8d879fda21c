"""Concurrent removals, and the code of docs/guides/jobs.md."""

import re
import runpy
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tanda import fila
from tanda.management import Filter, Management

from broker import ROOT
from clients import Clients, FullBroker


def manage(broker: FullBroker) -> Management:
    return Management(f"http://127.0.0.1:{broker.ports['http']}")


def test_the_recipe_cancels_one_upload_which_can_start_again(
    broker: FullBroker, clients: Clients, tmp_path: Path
) -> None:
    page = (ROOT / "docs/guides/jobs.md").read_text()
    source = tmp_path / "recipe.py"
    source.write_text(re.findall("```python(.*?)```", page, re.DOTALL)[0])
    recipe = runpy.run_path(str(source))
    management = manage(broker)
    uploads = [("acme", "1"), ("acme", "2"), ("other", "1")]

    def counts() -> list[int]:
        filters = [Filter(fairness_key=key, header=[f"upload:{it}"]) for key, it in uploads]
        return [management.remove("pages", it, dry_run=True).matched for it in filters]

    recipe["create_queue"](management)
    recipe["start_upload"](clients.fila, "acme", "1", 3)
    with clients.fila.consumer.subscribe("pages", prefetch=1) as subscription:
        deliveries = iter(subscription)
        next(deliveries).reject("unreadable")
        next(deliveries)
        for upload in uploads[1:]:
            recipe["start_upload"](clients.fila, *upload, 3)
        assert recipe["cancel_upload"](management, "acme", "1")
        assert counts() == [0, 3, 3]
        recipe["start_upload"](clients.fila, "acme", "1", 3)
        recipe["cancel_page"](management, "other", "1", 0)
        assert counts() == [3, 3, 2]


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
