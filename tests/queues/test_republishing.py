"""Deduplication drops a publisher's repeat, but not a delivery that a consumer publishes again."""

import pytest

from test_dead_letters import (
    amaquet_pop,
    amqp_consumer,
    amqp_get,
    fila_consumer,
    fire_get,
    http_get,
)

TAG = "function on_enqueue(msg) return { attributes = { tag = msg.headers.order } } end"
TENANT = "function on_enqueue(msg) return { fairness_key = msg.headers.order } end"
BY_ORDER = {"dedup-key": "order"}
KEYS = [
    BY_ORDER,
    {"dedup-key": "payload"},
    {"dedup-key": ["headers"]},
    {"dedup-key": "header:order,payload"},
    {"dedup-key": "fairness-key", "fairness-key": "order"},
    {"dedup-key": ["fairness-key"], "on-enqueue": TENANT},
    {"dedup-key": "attribute:tag", "on-enqueue": TAG},
]


def over_fila(clients, queue, headers):
    clients.send(queue, headers["order"], headers)


def over_amqp(clients, queue, headers):
    clients.publish(queue, headers["order"], headers=headers)


def over_fire(clients, queue, headers):
    clients.fire.publish("", queue, headers["order"].encode(), headers=headers, persistent=True)
    clients.fire.until(lambda: not clients.fire.unsettled, "the confirm")


def over_amaquet(clients, queue, headers):
    message = {"payload": headers["order"], "headers": headers}
    clients.amaquet.call("queue.push", queue=queue, messages=[message])


@pytest.mark.parametrize("settings", KEYS)
@pytest.mark.parametrize(
    ("publish", "read"),
    [
        (over_fila, fila_consumer),
        (over_amqp, amqp_consumer),
        (over_amqp, http_get),
        (over_fire, fire_get),
        (over_amaquet, amaquet_pop),
        (over_fila, amqp_get),
    ],
)
def test_every_retry_is_stored_and_every_repeat_is_dropped(clients, name, settings, publish, read):
    clients.create(name, settings)
    headers = {"order": "1"}
    for _ in range(4):
        publish(clients, name, headers)
        publish(clients, name, {"order": "1"})
        clients.wait_for_depth(name, 1)
        headers = dict(read(clients, name))
    for _ in range(2):
        publish(clients, name, headers | {"order": "2"})
    clients.wait_for_depth(name, 1)


@pytest.mark.parametrize("other_key", [None, "order", "payload"])
def test_a_retry_passes_through_another_queue(clients, name, other_key):
    other = f"{name}-other"
    clients.create(name, BY_ORDER)
    clients.create(other, {"dedup-key": other_key})
    headers = {"order": "1"}
    for queue in [name, other] * 3:
        over_amqp(clients, queue, headers)
        headers = amqp_get(clients, queue)


def test_a_retry_returns_from_a_delay_queue(clients, name):
    delay = f"{name}-delay"
    clients.create(name, BY_ORDER)
    clients.create(delay, BY_ORDER | {"message-ttl": 1, "dead-letter-queue": name})
    over_amqp(clients, name, {"order": "1"})
    for _ in range(3):
        over_amqp(clients, delay, amqp_get(clients, name))
    clients.expect(name, "1")


def test_retries_with_the_same_marker_are_all_stored(clients, name):
    """The queue `work` has no `dedup-key`, so it delivers the marker of the first queue."""
    work, delay = f"{name}-work", f"{name}-delay"
    clients.create(name, BY_ORDER)
    clients.create(work, {})
    clients.create(delay, BY_ORDER | {"message-ttl": 1, "dead-letter-queue": work})
    over_amqp(clients, name, {"order": "1"})
    over_amqp(clients, work, amqp_get(clients, name))
    for _ in range(3):
        headers = amqp_get(clients, work)
        over_amqp(clients, delay, {it: headers[it] for it in ["order", "x-dedup-delivered"]})
    clients.expect(work, "1")


@pytest.mark.parametrize("read", [fila_consumer, amqp_get])
def test_a_consumer_can_return_a_dead_letter(clients, name, read):
    clients.create(name, BY_ORDER)
    over_fila(clients, name, {"order": "1"})
    for _ in range(2):
        clients.reject(name)
        over_amqp(clients, name, dict(read(clients, f"{name}.dlq")))
    clients.expect(name, "1")


def test_a_queue_without_a_dedup_key_adds_no_header(clients, name):
    clients.create(name, {})
    over_amqp(clients, name, {"order": "1"})
    assert amqp_get(clients, name) == {"order": "1"}
