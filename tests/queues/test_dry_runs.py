"""The previews of changes to settings and policies."""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from checks import having, until
from clients import Clients

TO_B, TO_C = {"dead-letter-queue": "@b"}, {"dead-letter-queue": "@c"}
CLASSIC = {"queue-type": "classic", "dead-letter-strategy": "at-most-once"}
AT_LEAST_ONCE = {"dead-letter-strategy": "at-least-once"}
FULL = {"max-length": 3, "overflow": "reject-publish"}
EXCHANGE = {"dead-letter-exchange": "amq.direct"}
# The settings of the queues a, b and c, and how many of a's eight dead letters are discarded.
CHAINS = {
    "no target": ([{}], 8),
    "room": ([TO_B, {"max-length": 8}], 0),
    "missing": ([TO_B], 8),
    "missing, at least once": ([TO_B | AT_LEAST_ONCE], 0),
    "only failures": ([TO_B | {"dead-letter-on": "failure"}, {}], 8),
    "drop-head": ([TO_B, {"max-length": 3}], 5),
    "bytes": ([TO_B, {"max-length-bytes": 0}], 8),
    "per key": ([TO_B, {"max-length-per-key": 3}], 5),
    "refused": ([TO_B, FULL], 5),
    "refused, at least once": ([TO_B | AT_LEAST_ONCE, FULL], 0),
    "refused onward": ([TO_B, TO_C | FULL | {"overflow": "reject-publish-dlx"}, {}], 0),
    "kept back": ([TO_B | AT_LEAST_ONCE, TO_C | FULL | {"overflow": "reject-publish-dlx"}, {}], 0),
    "two limits": ([TO_B, TO_C | {"max-length": 3}, {"max-length": 1}], 4),
    "expired": ([TO_B, {"message-ttl": 1}], 8),
    "expired onward": ([TO_B, TO_C | {"message-ttl": 1}, {}], 0),
    "cycle": ([TO_B, {"dead-letter-queue": "@a", "message-ttl": 1}], 8),
    "bound": ([EXCHANGE | {"dead-letter-routing-key": "@b"}, {"max-length": 3}], 5),
    "unbound": ([EXCHANGE | {"dead-letter-routing-key": "@c"}, {}], 8),
    "no exchange": ([{"dead-letter-exchange": "@"}], 8),
}


def fill(clients: Clients, queue: str, settings: dict[str, Any]) -> None:
    clients.create(queue, settings)
    for _ in range(10):
        clients.publish(queue, "x")


def stored(clients: Clients, *queues: str) -> int:
    counts = [clients.broker.api("GET", f"queues/{it}")["counts"] for it in queues]
    return sum(it["depth"] + it["dead_letters_waiting"] for it in counts)


def discards(clients: Clients, *command: str) -> list[int]:
    report = json.loads(clients.broker.tanda(*command, "--dry-run", "--json"))
    return [it["discarded"] for it in report["losses"]]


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


@pytest.mark.parametrize("chain", CHAINS)
def test_a_dry_run_predicts_what_a_chain_discards(clients: Clients, name: str, chain: str) -> None:
    settings, expected = json.loads(json.dumps(CHAINS[chain]).replace("@", name))
    queues = [name + it for it in "abc"[: len(settings)]]
    fill(clients, queues[0], CLASSIC | settings[0])
    for queue, own in zip(queues[1:], settings[1:], strict=True):
        clients.create(queue, CLASSIC | own)
        clients.amqp.queue_bind(queue, "amq.direct", queue)
    update = ["queue", "update", queues[0], "--max-length=2"]
    policy = ["policy", "set", name, f"^{queues[0]}$", "--max-length=2"]
    for command in [update, policy, [*policy, "--operator"]]:
        assert discards(clients, *command) == [expected]
    flags = ["--yes"] if expected else []
    assert ("are discarded" in clients.broker.tanda(*policy, *flags)) == (expected > 0)
    clients.wait_for_depth(queues[0], 2)
    until(lambda: stored(clients, *queues) == 10 - expected, "the prediction holds")


def test_a_policy_also_limits_the_target_that_its_queues_share(clients: Clients, name: str) -> None:
    clients.create(f"{name}.dead", {"dead-letter-queue": False})
    for queue in [name, f"{name}b"]:
        fill(clients, queue, {"dead-letter-queue": f"{name}.dead"})
    policy = ["policy", "set", name, f"^{name}", "--max-length=6", "--apply-to=fila_queues"]
    assert discards(clients, *policy) == [0, 2]
    assert "warning" in clients.broker.tanda(*policy, "--yes")
    until(lambda: stored(clients, name, f"{name}b", f"{name}.dead") == 18, "two are discarded")


def test_a_new_target_is_a_loss_only_if_it_discards(clients: Clients, name: str) -> None:
    fill(clients, name, CLASSIC | {"message-ttl": 10**9, "dead-letter-queue": "old"})
    assert discards(clients, "queue", "update", name, "--dead-letter-queue=true") == []
    assert discards(clients, "queue", "update", name, "--dead-letter-queue=missing") == [10]


@pytest.mark.parametrize(
    "line",
    [
        "queue update @ --max-length=2",
        "policy set @new ^@$ --max-length=2 --priority=2",
        "policy create @new ^@$ --max-length=2 --operator",
        "policy update @ --max-length=2",
        "policy update @ --pattern=^$",
        "policy delete @",
    ],
)
@pytest.mark.parametrize("flags", [[], ["--yes"]])
def test_a_discard_needs_confirmation(
    clients: Clients, name: str, line: str, flags: list[str]
) -> None:
    tanda, command = clients.broker.tanda, line.replace("@", name).split()
    fill(clients, name, {"queue-type": "classic"})
    keyboard, terminal = os.openpty()
    clients.callback(os.close, keyboard)
    clients.callback(os.close, terminal)
    tanda("policy", "set", name, f"^{name}$", "--max-length=10", "--priority=1", stdin=terminal)
    tanda("policy", "set", f"{name}strict", f"^{name}$", "--max-length=2", stdin=terminal)
    is_displaced = any(it in line for it in ("--priority", "--pattern", "delete"))
    assert (f"would replace policy {name} " in tanda(*command, "--dry-run")) == is_displaced

    assert "without --yes" in tanda(*command, status=2)
    os.write(keyboard, b"n\ny\n")
    assert "[y/N]" in tanda(*command, stdin=terminal, status=1)
    assert clients.settings(name)["max-length"] == 10
    output = tanda(*command, *flags, stdin=terminal)
    assert "are discarded" in output
    assert ("[y/N]" in output) == (not flags)
    clients.wait_for_depth(name, 2)


@pytest.mark.parametrize("refused", [[], [{"name": "x", "type": "missing"}]])
def test_an_import_needs_confirmation_to_discard(
    clients: Clients, name: str, refused: list[Any], tmp_path: Path
) -> None:
    fill(clients, name, {"queue-type": "classic"})
    policy = {"name": name, "pattern": f"^{name}$", "definition": {"max-length": 2}}
    file = tmp_path / "definitions.json"
    file.write_text(json.dumps({"policies": [policy], "exchanges": refused}))
    command = ["definitions", "import", str(file)]
    assert "are discarded" in clients.broker.tanda(*command, status=2)
    assert clients.settings(name)["max-length"] is None
    clients.broker.tanda(*command, "--yes", status=len(refused))
    clients.wait_for_depth(name, 2)


def test_the_question_of_a_deletion_counts_dead_letters(clients: Clients, name: str) -> None:
    fill(clients, name, {})
    clients.broker.tanda("queue", "update", name, "--max-length=7", "--overflow=drop-head")
    clients.wait_for_depth(f"{name}.dlq", 3)
    keyboard, terminal = os.openpty()
    clients.callback(os.close, keyboard)
    clients.callback(os.close, terminal)
    os.write(keyboard, b"n\n")
    question = clients.broker.tanda("queue", "delete", name, stdin=terminal, status=1)
    assert f"with 7 jobs, and {name}.dlq with 3 jobs?" in question
