"""Routes that RabbitMQ's clients rely on: `BCC` keys of dead letters, and bytes in headers."""

import pytest

from clients import Clients

SCRIPT = "function on_enqueue(msg) return { attributes = { seen = 'yes' } } end"
HIDDEN = "the-hidden-key"


def chain(clients, name, settings, length):
    """Queues that only `HIDDEN` reaches, each of which dead-letters to the next one's exchange."""
    names = [f"{name}-{it}" for it in range(length)]
    for at, queue in enumerate(names):
        clients.create(queue, {**settings, "dead-letter-exchange": f"{name}-{at + 1}"})
        clients.amqp.exchange_declare(queue, "direct", durable=True)
        clients.amqp.queue_bind(queue, queue, HIDDEN)
    return names


def pass_on(clients, queue):
    method, properties, _ = clients.get(queue)
    assert HIDDEN not in repr((method.routing_key, properties.headers))
    assert properties.headers["CC"] == ["shown"]
    clients.amqp.basic_reject(method.delivery_tag, requeue=False)


@pytest.mark.parametrize("settings", [{}, {"on-enqueue": SCRIPT}], ids=["plain", "script"])
@pytest.mark.parametrize("is_transaction", [False, True], ids=["confirm", "transaction"])
def test_a_dead_letter_keeps_its_bcc_routes(clients, name, settings, is_transaction):
    names = chain(clients, name, settings, 4)
    if is_transaction:
        clients.amqp, confirming = clients.amqp.connection.channel(), clients.amqp
        clients.amqp.tx_select()
    clients.publish("other", "x", names[0], headers={"CC": ["shown"], "BCC": ["unused", HIDDEN]})
    if is_transaction:
        clients.amqp.tx_commit()
        clients.amqp = confirming
    for queue in names:
        pass_on(clients, queue)


def test_bcc_keys_survive_a_crash_and_a_redrive(start_broker):
    broker = start_broker()
    with Clients(broker) as clients:
        work, dead = chain(clients, "q", {}, 2)
        clients.publish("other", "x", work, headers={"CC": ["shown"], "BCC": [HIDDEN]})
    broker.restart()
    with Clients(broker) as clients:
        pass_on(clients, work)
        clients.wait_for_depth(dead, 1)
        assert HIDDEN not in str(broker.api("GET", f"queues/{dead}/messages"))
        broker.api("POST", f"queues/{dead}/redrives", {})
        pass_on(clients, work)
        pass_on(clients, dead)


def test_a_dead_letter_routing_key_replaces_the_bcc_keys(clients, name):
    work, skipped, last = chain(clients, name, {}, 3)
    clients.update(work, {"dead-letter-routing-key": "new"})
    clients.create(name, {"dead-letter-exchange": last})
    clients.amqp.queue_bind(name, skipped, "new")
    clients.create(f"{name}-end", {})
    clients.amqp.queue_bind(f"{name}-end", last, "new")
    clients.publish("other", "x", work, headers={"BCC": [HIDDEN]})
    clients.reject(work)
    clients.reject(name)
    clients.expect(f"{name}-end", "x")
    clients.expect(skipped)
    clients.expect(last)


@pytest.mark.parametrize("mode", ["all", "any"])
@pytest.mark.parametrize("bound", ["eu", b"eu"])
def test_a_headers_exchange_matches_bytes_with_equal_text(clients, name, mode, bound):
    clients.create(name, {})
    clients.amqp.exchange_declare(name, "headers")
    clients.amqp.queue_bind(name, name, "", {"x-match": mode, "region": bound})
    for body, value in [("text", "eu"), ("bytes", b"eu"), ("other", b"us")]:
        clients.publish("", body, name, headers={"region": value})
    clients.expect(name, "text", "bytes")
