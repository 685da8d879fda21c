"""Fila: a stale delivery leaves a later delivery of its message alone."""

import pytest

from suite.broker import Broker
from suite.checks import Json, has, sleep_until, until
from suite.clients import Connector, Fila
from suite.fila_peer import Code, requeue_elsewhere
from suite.proxy import Proxy

REQUESTS: dict[str, Json] = {"extend": {"by_ms": 1}, "ack": {}, "nack": {"error": "late"}}


def assert_stale(fila: Fila, delivery: Json) -> None:
    for op, arguments in REQUESTS.items():
        fila.settle(op, delivery, **arguments).error("server", Code.MESSAGE_NOT_FOUND, outcome_unknown=False)


@pytest.mark.parametrize("end", ["expiry", "nack", "requeue-elsewhere"])
def test_redelivery_on_the_same_connection(fila: Fila, broker: Broker, name: str, end: str) -> None:
    [sent] = fila.fill(fila.create(name, backoff="none"), [b"x"])
    subscription = fila.subscribe(name)
    stale = subscription.next()
    if end == "expiry":
        fila.settle("extend", stale, by_ms=1).ok()
    elif end == "nack":
        fila.settle("nack", stale, error="failed").ok()
    else:
        requeue_elsewhere(broker, name, sent)
    current = subscription.next()
    assert_stale(fila, stale)
    fila.settle("extend", current, by_ms=60_000).ok()
    fila.ack(current)


def test_unread_redelivery_on_another_subscription(fila: Fila, broker: Broker, name: str) -> None:
    [sent] = fila.fill(fila.create(name), [b"x"])
    stale = fila.subscribe(name, prefetch=1).next()
    other = fila.subscribe(name)
    requeue_elsewhere(broker, name, sent)
    broker.wait_for(name, in_flight=1)
    fila.send(name, delay_ms=600_000).ok()  # The confirm follows the delivery.
    assert_stale(fila, stale)
    fila.ack(other.next())


@pytest.mark.parametrize("op", REQUESTS)
def test_lease_expires_during_a_reconnect(
    connect: Connector, fila: Fila, fila_proxy: Proxy, name: str, op: str
) -> None:
    fila.fill(fila.create(name, backoff="fixed", backoff_initial_ms=500), [b"x"])
    slow = connect.fila(fila_proxy.port)
    subscription = slow.subscribe(name, prefetch=1)
    stale = subscription.next()
    subscription.cancel()
    slow.settle("extend", stale, by_ms=200).ok()
    fila_proxy.take_down()
    # A request that reached the old socket would be repeated, and might count as a success.
    slow.wait_for_states("reconnecting")
    waiting = slow.settle(op, stale, **REQUESTS[op])
    current = fila.subscribe(name).next()
    fila_proxy.is_up = True
    waiting.error("server", Code.MESSAGE_NOT_FOUND)
    assert_stale(slow, stale)
    fila.ack(current)


def test_repeated_nack_precedes_the_new_subscription(
    connect: Connector, broker: Broker, fila_proxy: Proxy, name: str
) -> None:
    fila = connect.fila(fila_proxy.port)
    fila.fill(fila.create(name), [b"x"])
    first = fila.subscribe(name)
    stale = first.next()
    fila_proxy.drops_replies = True
    nack = fila.settle("nack", stale, error="failed", retry_after_ms=3000)
    broker.wait_for(name, delayed=1)
    fila_proxy.take_down()
    broker.wait_for(name, delayed=0)
    fila_proxy.is_up = True
    current = first.next()
    nack.outcome()
    fila.ack(current)


def test_stale_handler_leaves_its_successor_alone(
    connect: Connector, fila: Fila, broker: Broker, name: str
) -> None:
    fila.create(name, visibility_timeout_ms=3000, max_attempts=1)
    worker = connect.worker(fila, name, concurrency=3)
    [sent] = fila.fill(name, [b"x"])
    returning = worker.next()
    requeue_elsewhere(broker, name, sent)
    running = worker.next()
    requeue_elsewhere(broker, name, sent)
    current = worker.next()
    worker.finish(returning)
    until(lambda: worker.is_cancelled(running), "the stale handler is cancelled")
    until(lambda: len(connect.driver.logged(name, sent)) == 2, "both lost leases are logged")
    sleep_until(current["message"]["lease_expires_at_ms"] + 200)
    has(broker.api(f"tanda/queues/{name}")["counts"], in_flight=1)
    assert not worker.is_cancelled(current)
    worker.finish(current)
    broker.wait_for(name, depth=0, in_flight=0)
    broker.wait_for(f"{name}.dlq", depth=0)
