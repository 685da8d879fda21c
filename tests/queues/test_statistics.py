"""A number is true, or says that it is partial."""

import re
from collections.abc import Callable

import pika
import pytest
import requests

from broker import Broker
from checks import having, until
from client import TIMEOUT_S, Json
from clients import Clients

Start = Callable[..., Broker]


def waits(broker: Broker, queue: str) -> list[int]:
    """The numbers of quiet and of backlogged waits."""
    times = broker.api("GET", f"queues/{queue}/times")
    return [times[it]["last_hour"]["count"] for it in ("quiet_wait", "backlogged_wait")]


def tenants(broker: Broker, query: str) -> dict[str, Json]:
    return {it["key"]: it for it in broker.api("GET", f"tenants?{query}")["tenants"]}


def test_a_postponed_job_has_one_wait(clients: Clients, name: str) -> None:
    broker = clients.broker
    clients.create(name, {})
    clients.send(name, "x", key="acme")
    with clients.fila.consumer.subscribe(name) as subscription:
        for _ in range(3):
            subscription.receive(TIMEOUT_S).postpone(0.001)
        delivery = subscription.receive(TIMEOUT_S)
        delivery.postpone(3600)
        broker.tanda("message", "release", name, str(delivery.id))
        subscription.receive(TIMEOUT_S).ack()
    assert sum(waits(broker, name)) == 1


@pytest.mark.parametrize("pause", [[], ["--tenant=acme"]])
def test_a_job_that_was_paused_without_a_worker_is_not_quiet(
    start_broker: Start, pause: list[str]
) -> None:
    broker = start_broker()
    broker.tanda("queue", "create", "jobs")
    broker.tanda("queue", "pause", "jobs", *pause)
    with Clients(broker) as clients:
        clients.send("jobs", "paused", key="acme")
    broker.restart()
    broker.tanda("queue", "resume", "jobs", *pause)
    with Clients(broker) as clients:
        clients.get("jobs", auto_ack=True)
        assert waits(broker, "jobs") == [0, 1]
        clients.send("jobs", "later", key="acme")
        clients.get("jobs", auto_ack=True)
    assert waits(broker, "jobs") == [1, 1]


def test_the_largest_backlog_is_first_behind_many_tenants(clients: Clients, name: str) -> None:
    clients.create(name, {"durability": "fast"})
    channel = clients.amqp.connection.channel()
    for tenant in [*map(str, range(9000)), "flood", "flood"]:
        properties = pika.BasicProperties(headers={"x-fairness-key": tenant})
        channel.basic_publish("", name, "x", properties)
    clients.wait_for_depth(name, 9002)
    answer = clients.broker.api("GET", f"tenants?queue={name}")
    assert answer["tenants"][0] == having(key="flood", waiting=2, partial_backlog=False)
    assert answer["warnings"]
    clients.amqp.queue_delete(name)


def test_the_counts_of_too_many_tenants_are_marked(start_broker: Start) -> None:
    broker = start_broker()
    with Clients(broker) as clients:
        clients.create("jobs", {"durability": "fast"})
        for number in [*range(250), *range(250)]:
            clients.send("jobs", "x", key=f"t{number}")
        for _ in range(250):
            clients.get("jobs", auto_ack=True)
    answer = broker.api("GET", "tenants?limit=1000")
    assert "has not counted" in answer["warnings"][0]
    exact = [it for it in answer["tenants"] if not it["partial_counts"]]
    assert {it["completed"] for it in exact} == {1}
    unknown = next(it["key"] for it in answer["tenants"] if not it["completed"])
    assert tenants(broker, f"fairness_key={unknown}")[unknown] == having(partial_counts=True)
    text = broker.tanda("tenant", "list", "--limit=1000")
    assert re.search(rf"^{unknown} +1 +0 +- +- +0 ", text, re.MULTILINE)


def test_the_list_of_a_queue_has_dead_letters_and_throttled_waits(
    clients: Clients, name: str
) -> None:
    broker = clients.broker
    throttle = f"--throttle={name}=1/1h;key=header:host"
    broker.tanda("queue", "create", name, "--max-attempts=1", throttle)
    for _ in range(2):
        clients.send(name, "x", {"host": "a"}, key="acme")
    with clients.fila.consumer.subscribe(name) as subscription:
        subscription.receive(TIMEOUT_S).nack("boom")
        clients.wait_for_depth(f"{name}.dlq", 1)
        row = tenants(broker, f"queue={name}")["acme"]
        assert row == having(waiting=1, dead_letters=1, failed=1, partial_counts=False)
        assert row["oldest_wait_ms"] > 0


def test_the_list_is_counted_since_the_last_reset(start_broker: Start) -> None:
    broker = start_broker()
    broker.tanda("queue", "create", "jobs")
    before = broker.api("GET", "tenants")["since_ms"]
    broker.restart()
    reset = broker.api("GET", "tenants")["since_ms"]
    assert reset > before


@pytest.mark.parametrize("limit", ["keys_max", "queues_max"])
def test_the_remaining_types_share_a_series(start_broker: Start, limit: str) -> None:
    broker = start_broker(f"--metrics-{limit.replace('_', '-')}=2")
    with Clients(broker) as clients:
        clients.create("jobs", {"type-header": "kind"})
        for kind in "yyzzab":
            clients.send("jobs", "x", {"kind": kind})
            clients.get("jobs", auto_ack=True)

    def delivered() -> dict[str, str]:
        url = f"http://127.0.0.1:{broker.ports['http']}/metrics"
        text = requests.get(url, timeout=TIMEOUT_S).text
        return dict(
            re.findall(r'^tanda_job_type_delivered_total.*type="(.*)"} (\d+)', text, re.MULTILINE)
        )

    until(lambda: delivered() == {"y": "2", "z": "2", "other": "2"}, "all types are exported")
