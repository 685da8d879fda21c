"""The previews of changes to settings and policies."""

from checks import having
from clients import Clients


def test_a_dry_run_of_settings_counts_losses_and_changes_nothing(
    clients: Clients, name: str
) -> None:
    clients.amqp.queue_declare(name, durable=True)
    for body in "abc":
        clients.publish(name, body)
    path, before = f"queues/{name}/settings/dry-run", clients.settings(name)
    report = clients.broker.api("POST", path, {"max-length": 1, "dead-letter-queue": True})
    assert report["losses"] == [having(key="max-length", messages=2, immediate=True)]
    assert clients.broker.api("POST", path, {"max-length": 3}) == {"losses": []}
    assert clients.broker.http("POST", path, {"on-enqueue": "not a script"})[0] == 400
    assert clients.broker.http("GET", f"queues/{name}.dlq")[0] == 404
    assert clients.settings(name) == before
    clients.expect(name, *"abc")


def test_a_dry_run_of_a_policy_lists_empty_queues_too(clients: Clients, name: str) -> None:
    clients.amqp.queue_declare(name, durable=True)
    policy = {"pattern": f"^{name}$", "definition": {"max-length": 5}}
    clients.http("PUT", f"policies/%2F/{name}", policy)
    path = "vhosts/%2F/policies/new/dry-run/set"
    report = clients.broker.api("POST", path, {**policy, "priority": 1})
    queue = {"name": name, "messages": 0, "policy_before": name, "policy_after": "new"}
    assert report == having(queues=[queue], queue_count=1, losses=[])
