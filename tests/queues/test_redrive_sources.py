"""`tanda redrive` and `queue dead-letters` find a queue's dead letters, and leave live jobs."""

import json

import pytest

from checks import having, until
from clients import Clients

ROUTES = ["named", "policy", "own .dlq", "foreign .dlq", "key", "own key", "nested", "alternate"]


def share_target(clients: Clients, route: str, queues: list[str]) -> str:
    """Creates queues whose dead letters reach one target, and returns that."""
    name, amqp = queues[0], clients.amqp
    target, exchange = f"{name}-failed", f"{name}-exchange"
    clients.create(target, {})
    if route == "foreign .dlq":
        target += ".dlq"
    elif route == "own .dlq":
        target = f"{name}.dlq"
    settings: dict[str, str] = {"dead-letter-queue": target}
    if route == "policy":
        policy = {"pattern": f"^({'|'.join(queues)})$", "definition": settings}
        clients.http("PUT", f"policies/%2F/{name}", policy)
        settings = {"queue-type": "classic"}
    elif route in ("key", "own key"):
        amqp.exchange_declare(exchange)
        settings = {"dead-letter-exchange": exchange}
        if route == "key":
            settings["dead-letter-routing-key"] = name
        for key in queues:
            amqp.queue_bind(target, exchange, key)
    elif route in ("nested", "alternate"):
        amqp.exchange_declare(target, "fanout")
        amqp.queue_bind(target, target)
        alternate = {"alternate-exchange": target} if route == "alternate" else {}
        amqp.exchange_declare(exchange, "topic", arguments=alternate)
        if route == "nested":
            amqp.exchange_bind(target, exchange, "#")
        settings = {"dead-letter-exchange": exchange}
    for queue in queues:
        clients.create(queue, {} if target == f"{queue}.dlq" else settings)
    return target


def dead_letter(clients: Clients, queue: str, body: str, target: str, depth: int = 1) -> None:
    clients.publish(queue, body)
    clients.reject(queue)
    clients.wait_for_depth(target, depth)


@pytest.mark.parametrize("route", ROUTES)
def test_only_the_dead_letters_of_the_named_queue_move(
    clients: Clients, name: str, route: str
) -> None:
    other, slow, tanda = f"{name}-other", f"{name}-slow", clients.broker.tanda
    target = share_target(clients, route, [name, other])
    clients.create(slow, {})
    for depth, (queue, body) in enumerate([(other, "foreign"), (name, "a"), (name, "b")], 1):
        dead_letter(clients, queue, body, target, depth)
    clients.publish(name, "live")

    report = json.loads(tanda("queue", "dead-letters", name, "--json"))
    assert report == having(dead_letter_queue=target, groups=[having(count=2, queues=[name])])
    assert f"from {target} back to {name}\n" in tanda("redrive", name, "--count=1")
    assert "moved 1 " in tanda("redrive", name, "--to", slow)
    assert "moved 0 " in tanda("redrive", name, "--to", slow)
    assert "moved 0 " in tanda("redrive", slow)
    clients.expect(name, "live", "a")
    clients.expect(slow, "b")
    clients.expect(target, "foreign")


@pytest.mark.parametrize("queue_type", ["fila", "classic"])
def test_a_dead_letter_queue_can_be_named(clients: Clients, name: str, queue_type: str) -> None:
    failed, slow, tanda = f"{name}-failed", f"{name}-slow", clients.broker.tanda
    clients.create(failed, {"queue-type": queue_type})
    clients.create(name, {"dead-letter-queue": failed})
    clients.create(slow, {})
    clients.publish(failed, "live")
    for flags, destination in [([], name), (["--to", slow], slow)]:
        dead_letter(clients, name, "dead", failed, 2)
        assert "rejected" in tanda("queue", "dead-letters", failed)
        tanda("redrive", failed, *flags)
        clients.expect(destination, "dead")
    if queue_type == "fila":
        assert "moved 0 " in tanda("redrive", failed, "--to", slow)
    tanda("redrive", failed, "--to", slow, "--exact")
    clients.expect(slow, "live")


def test_jobs_from_a_delay_queue_are_live(clients: Clients, name: str) -> None:
    retry, slow, tanda = f"{name}-retry", f"{name}-slow", clients.broker.tanda
    clients.create(name, {"dead-letter-queue": retry})
    clients.create(retry, {"dead-letter-queue": name, "message-ttl": 0})
    clients.create(slow, {})
    dead_letter(clients, name, "retried", name)
    assert "moved 0 " in tanda("redrive", retry, "--to", slow)
    clients.publish(retry, "delayed")
    clients.wait_for_depth(name, 2)
    assert "may be live" in tanda("redrive", name, "--to", slow)
    assert "may be live" in tanda("redrive", retry, "--to", slow, status=1)
    clients.expect(name, "retried", "delayed")


def occupy_consumer(clients: Clients, queue: str) -> None:
    """Adds a consumer that holds one message, and has no room for another."""
    clients.publish(queue, "held")
    clients.amqp.basic_qos(prefetch_count=1)
    clients.amqp.basic_consume(queue, lambda *_: None)
    until(
        lambda: clients.amqp.queue_declare(queue, passive=True).method.message_count == 0,
        "the consumer holds the message",
    )


@pytest.mark.parametrize("queue_type", ["fila", "classic"])
def test_delayed_jobs_stay_with_consumers(clients: Clients, name: str, queue_type: str) -> None:
    delay, slow, tanda = f"{name}-delay", f"{name}-slow", clients.broker.tanda
    clients.create(name, {"queue-type": queue_type})
    clients.create(delay, {"dead-letter-queue": name, "message-ttl": 0})
    clients.create(slow, {})
    occupy_consumer(clients, name)
    clients.publish(delay, "delayed")
    until(lambda: "expired" in tanda("queue", "dead-letters", name), "the job arrives")
    assert "--origin" in tanda("redrive", delay, "--to", slow, status=1)
    assert "--origin" in tanda("redrive", name, "--to", slow, status=int(queue_type == "classic"))
    assert "moved 0 " in tanda("redrive", delay, "--to", slow, "--reason=rejected")
    assert "moved 1 " in tanda("redrive", name, "--to", slow, "--origin", delay)
    clients.expect(slow, "delayed")


def test_expired_dead_letters_are_counted_and_move(clients: Clients, name: str) -> None:
    failed, slow = share_target(clients, "named", [name]), f"{name}-slow"
    clients.create(slow, {})
    clients.update(name, {"message-ttl": 0})
    clients.publish(name, "dead")
    clients.wait_for_depth(failed, 1)
    for queue in (name, failed):
        report = json.loads(clients.broker.tanda("queue", "dead-letters", queue, "--json"))
        assert report == having(dead_letter_queue=failed, groups=[having(reason="expired")])
    clients.broker.tanda("redrive", name, "--to", slow)
    clients.expect(slow, "dead")


def test_the_middle_of_a_chain_returns_what_it_holds(clients: Clients, name: str) -> None:
    middle = f"{name}-middle"
    archive = share_target(clients, "named", [middle])
    clients.create(name, {"dead-letter-queue": middle})
    for depth, body in enumerate("abc", 1):
        dead_letter(clients, name, body, middle, depth)
    clients.reject(middle)
    clients.wait_for_depth(archive, 1)
    clients.broker.tanda("redrive", middle)
    clients.expect(name, "b", "c")
    clients.expect(archive, "a")


@pytest.mark.parametrize(("holder", "named"), [(".dlq", ""), ("-failed", "-failed")])
def test_failures_that_a_program_published_move(
    clients: Clients, name: str, holder: str, named: str
) -> None:
    for queue in (name + holder, name):
        clients.amqp.queue_declare(queue, durable=True)
    clients.publish(name + holder, "failed")
    assert "moved 1 " in clients.broker.tanda("redrive", name + named, "--to", name)
    clients.expect(name, "failed")


@pytest.mark.parametrize("sign", ["consumer", "unbound target"])
def test_a_work_queue_without_dead_letters_keeps_its_jobs(
    clients: Clients, name: str, sign: str
) -> None:
    slow = f"{name}-slow"
    clients.create(slow, {})
    if sign == "consumer":
        clients.create(name, {"queue-type": "classic"})
        occupy_consumer(clients, name)
    else:
        clients.amqp.exchange_declare(name)
        clients.create(name, {"dead-letter-exchange": name})
    clients.publish(name, "live")
    assert "moved 0 " in clients.broker.tanda("redrive", name, "--to", slow)


def test_copies_in_several_targets_need_a_choice(clients: Clients, name: str) -> None:
    failed, audit = share_target(clients, "nested", [name]), f"{name}-audit"
    clients.create(audit, {})
    clients.amqp.queue_bind(audit, failed)
    dead_letter(clients, name, "dead", failed)
    clients.wait_for_depth(audit, 1)
    assert "--origin" in clients.broker.tanda("redrive", name, status=1)
    clients.broker.tanda("redrive", failed, "--origin", name)
    clients.expect(name, "dead")
    clients.expect(audit, "dead")


def test_a_cancel_spares_the_redrive_of_another_queue(clients: Clients, name: str) -> None:
    other, tanda = f"{name}-other", clients.broker.tanda
    target = share_target(clients, "named", [name, other])
    clients.update(name, {"message-ttl": 0})
    for _ in range(100):
        clients.publish(name, "dead")
    clients.wait_for_depth(target, 100)
    start = {"filter": {"origin": name}, "rate": 1, "to": other}
    clients.broker.api("POST", f"queues/{target}/redrives", start)
    clients.get(other)
    tanda("redrive", other, "--cancel", status=3)
    assert "running" in tanda("redrive", name, "--list")
    tanda("redrive", name, "--cancel")
    assert "cancelled" in tanda("redrive", target, "--list")
