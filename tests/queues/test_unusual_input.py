"""Keys that are not text or are very long, limits in transactions, and an unusable dedup-key."""

import json
from collections.abc import Callable, Iterator

import pika
import pytest
from pika.exceptions import ChannelClosedByBroker
from tanda import fila

from broker import Broker
from clients import Clients

NO_EFFECT = "dedup-key has no effect without a durable queue"
# They have 65,535 bytes, and differ only at the end.
LONG_KEYS = ["名" * 21_844 + end for end in ["aaa", "b/&", "ccc"]]


@pytest.fixture
def own(start_broker: Callable[..., Broker]) -> Iterator[Clients]:
    with Clients(start_broker("--shards=1")) as connected:
        yield connected


def depth(clients: Clients, queue: str) -> int:
    return clients.broker.api("GET", f"queues/{queue}")["counts"]["depth"]


@pytest.mark.parametrize(("value", "text"), [(b"acme", "acme"), (b"\xe9", "6Q=="), (7, "7")])
def test_a_key_that_is_not_text_counts(clients: Clients, name: str, value, text: str) -> None:
    clients.create(name, {})
    for key in [value, value, text]:
        clients.publish(name, "job", headers={"x-fairness-key": key, "x-idempotency-key": key})
    (message,) = clients.broker.api("GET", f"queues/{name}/messages")["messages"]
    assert message["fairness_key"] == text
    headers = clients.get(name, auto_ack=True)[1].headers
    clients.publish(name, "retry", headers=headers)
    clients.expect(name, "retry")


@pytest.mark.parametrize("limit", [{"max-length-bytes": 30}, {"max-length": 3}])
def test_a_transaction_obeys_the_limits_of_each_queue(clients: Clients, name: str, limit) -> None:
    clients.create(name, {"overflow": "reject-publish", **limit})
    clients.amqp.exchange_declare(name, "fanout")
    clients.amqp.queue_bind(name, name)

    def commit(*keys: str) -> None:
        channel = clients.amqp.connection.channel()
        channel.tx_select()
        for key in keys:
            properties = pika.BasicProperties(delivery_mode=2, headers={"x-idempotency-key": key})
            channel.basic_publish(name, "", b"x" * 10, properties)
        channel.tx_commit()

    commit("a")
    with pytest.raises(ChannelClosedByBroker):
        commit("b", "c", "d")
    assert depth(clients, name) == 1
    commit("a", "b", "b", "c", "c")
    assert depth(clients, name) == 3


def send_long_keys(clients: Clients) -> None:
    clients.create("jobs", {"batch-header": "upload"})
    for key in [*LONG_KEYS, "short"]:
        for upload in "12":
            headers = {"upload": upload}
            message = fila.Message(
                "jobs", "job", headers=headers, fairness_key=key, idempotency_key=key[-1] + upload
            )
            clients.fila.producer.send(message)


def test_a_cursor_is_short_and_skips_no_batch(own: Clients) -> None:
    send_long_keys(own)
    seen, cursor = [], ""
    while cursor is not None:
        page = own.broker.api("GET", f"queues/jobs/batches?limit=1{cursor}")
        seen += [(it["fairness_key"], it["name"]) for it in page["batches"]]
        cursor = page["next_cursor"] and f"&cursor={page['next_cursor']}"
        assert len(cursor or "") < 2000
        if len(seen) == 3:
            own.broker.tanda("tenant", "remove", LONG_KEYS[0], "--yes")
    rest = [(key, upload) for key in LONG_KEYS[1:] for upload in "12"]
    assert seen == [("short", "1"), ("short", "2"), (LONG_KEYS[0], "1"), *rest]


def test_a_tenant_with_the_longest_key_can_be_shown_and_removed(own: Clients) -> None:
    send_long_keys(own)
    tanda, key = own.broker.tanda, LONG_KEYS[1]
    own.send("jobs", "outside a batch", key=key)
    assert "has 3 jobs waiting" in tanda("tenant", "show", key)
    assert tanda("queue", "peek", "jobs", "--tenant", key, "--json").count("b/&") == 3
    assert tanda("batch", "list", "jobs", "--tenant", key, "--json").count("b/&") == 2
    tanda("batch", "close", "jobs", "1", "--tenant", key)
    removed = json.loads(tanda("tenant", "remove", key, "--yes", "--json"))["queues"]["jobs"]
    assert (removed["batches"], removed["messages"]) == (2, 3)
    assert depth(own, "jobs") == 6
    assert "b/&" not in tanda("batch", "list", "jobs", "--json")


def test_a_non_durable_queue_warns_of_its_dedup_key(own: Clients) -> None:
    tanda = own.broker.tanda
    for queue in ["updated", "matched", "applied"]:
        own.amqp.queue_declare(queue)
    assert "warning" not in tanda("queue", "create", "durable", "--dedup-key", "payload")
    assert NO_EFFECT in tanda("queue", "update", "updated", "--dedup-key", "payload")
    assert NO_EFFECT in tanda("queue", "explain", "updated")
    said = tanda("policy", "set", "p", "^matched$", "--dedup-key", "payload")
    assert NO_EFFECT in said
    assert "dedup-key on matched" in said
    policy = {"vhost": "/", "name": "q", "pattern": "^applied$"}
    listed = {"vhost": "/", "name": "listed", "type": "classic", "durable": False}
    document = {
        "policies": [{**policy, "definition": {"dedup-key": "payload"}}],
        "queues": [{**listed, "arguments": {"x-dedup-key": "payload"}}],
    }
    (own.broker.directory / "it.json").write_text(json.dumps(document))
    said = tanda("definitions", "apply", "it.json", "--yes")
    warnings = [it for it in said.splitlines() if NO_EFFECT in it]
    for queue in ["applied", "listed"]:
        assert sum(f'"{queue}"' in it for it in warnings) == 1, warnings


def test_a_queue_warns_exactly_if_it_stores_duplicates(clients: Clients, name: str) -> None:
    clients.amqp.queue_declare(name)
    said = clients.broker.tanda("queue", "update", name, "--dedup-key", "payload")
    for _ in range(2):
        clients.publish(name, "job")
    assert depth(clients, name) == (2 if NO_EFFECT in said else 1)


def test_an_attribute_in_a_dedup_key_needs_a_script(clients: Clients, name: str) -> None:
    said = clients.broker.tanda("queue", "create", name, "--dedup-key", "attribute:order")
    assert "dedup-key has no effect without an on-enqueue script" in said
