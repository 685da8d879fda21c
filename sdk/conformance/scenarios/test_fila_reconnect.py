"""Fila: cut connections and restarts."""

import time

import pytest

from suite.checks import QUIET_S, has, until
from suite.clients import RECONNECT, Connector
from suite.driver import Driver


def test_subscription_resumes_with_its_throttles_and_credit(connect, broker, fila_proxy, name):
    fila = connect.fila(fila_proxy.port)
    throttle = {"name": name, "limits": [{"max_deliveries": 3, "window_ms": 600_000}]}
    subscription = fila.subscribe(fila.create(name), prefetch=2, throttles=[throttle])
    subscription.assert_quiet()
    fila_proxy.take_down()
    fila.wait_for_states("reconnecting")
    broker.wait_for(name, active_consumers=0)
    send = fila.send(name, b"waited")
    send.assert_pending()
    fila_proxy.is_up = True
    send.ok()
    fila.wait_for_states("reconnecting", "connected")
    fila.fill(name, [b"x"] * 4)
    deliveries = subscription.take(2)
    has(deliveries[0], payload=b"waited")
    broker.wait_for(name, in_flight=2)
    fila.ack(*deliveries)
    fila.ack(subscription.next())
    broker.wait_for(name, in_flight=0, throttled=2)


@pytest.mark.parametrize(
    ("op", "arguments", "counts"),
    [
        ("ack", {}, {"depth": 0, "in_flight": 0}),
        ("nack", {"error": "failed", "retry_after_ms": 600_000}, {"delayed": 1, "in_flight": 0}),
        ("extend", {"by_ms": 600_000}, {"in_flight": 1}),
    ],
    ids=["ack", "nack", "extend"],
)
def test_lost_settlement_is_retried(connect, broker, fila_proxy, name, op, arguments, counts):
    fila = connect.fila(fila_proxy.port)
    fila.fill(fila.create(name), [b"x"])
    subscription = fila.subscribe(name)
    delivery = subscription.next()
    fila_proxy.drops_requests = True
    reply = fila.settle(op, delivery, **arguments)
    reply.assert_pending()
    fila_proxy.cut()
    result = reply.ok()
    broker.wait_for(name, **counts)
    if op == "extend":
        assert result["lease_expires_at_ms"] >= delivery["leased_at_ms"] + 600_000


def test_ack_whose_answer_was_lost_is_not_reported_as_failed(connect, broker, fila_proxy, name):
    fila = connect.fila(fila_proxy.port)
    fila.fill(fila.create(name), [b"x"])
    delivery = fila.subscribe(name).next()
    fila_proxy.drops_replies = True
    reply = fila.settle("ack", delivery)
    broker.wait_for(name, in_flight=0)
    fila_proxy.cut()
    # The repeated ack finds no lease. The SDK may report success or an unknown outcome.
    if reply.outcome().get("error"):
        reply.error(outcome_unknown=True)


@pytest.mark.parametrize(("resend", "key"), [(False, "k"), (True, None)], ids=["default", "without-key"])
def test_unconfirmed_send_has_an_unknown_outcome(connect, broker, fila_proxy, name, resend, key):
    fila = connect.fila(fila_proxy.port, resend=resend or None)
    fila.create(name)
    fila_proxy.drops_replies = True
    send = fila.send(name, **({"idempotency_key": key} if key else {}))
    broker.wait_for(name, depth=1)
    fila_proxy.cut()
    send.error("closed", outcome_unknown=True)
    fila.send(name).ok()
    broker.wait_for(name, depth=2)


def test_resending_with_an_idempotency_key(connect, broker, fila_proxy, name):
    fila = connect.fila(fila_proxy.port, resend=True)
    fila.create(name)
    fila_proxy.drops_replies = True
    send = fila.send(name, idempotency_key="k")
    broker.wait_for(name, depth=1)
    fila_proxy.cut()
    has(send.ok(), duplicate=True)
    broker.wait_for(name, depth=1)


def test_restart_loses_no_confirmed_message_or_lease(connect, broker, fila_proxy, name):
    fila = connect.fila(fila_proxy.port)
    sent = fila.fill(fila.create(name), [b"x"] * 20)
    subscription = fila.subscribe(name, prefetch=1)
    held = subscription.next()
    broker.restart()
    fila.ack(held)
    for message_id in sent[1:]:
        delivery = subscription.next()
        has(delivery, id=message_id, attempt=1)
        fila.ack(delivery)
    broker.wait_for(name, depth=0, in_flight=0, active_consumers=1)


def test_calls_wait_for_a_limited_time(connect, broker, fila_proxy, name):
    fila = connect.fila(fila_proxy.port, reconnect=RECONNECT | {"wait_ms": 200})
    fila.create(name)
    fila_proxy.take_down()
    fila.wait_for_states("reconnecting")
    fila.send(name).error("closed", outcome_unknown=False)
    fila_proxy.is_up = True
    fila.wait_for_states("reconnecting", "connected")
    fila.send(name).ok()
    broker.wait_for(name, depth=1)


def test_reconnecting_can_be_disabled(connect, fila_proxy, name):
    fila = connect.fila(fila_proxy.port, reconnect=False)
    subscription = fila.subscribe(fila.create(name))
    fila_proxy.cut()
    subscription.pull().error("closed")
    fila.wait_for_states("closed")
    assert fila_proxy.accepted == 1


def test_closing_during_a_reconnect_is_prompt_and_leaks_nothing(
    sdk, transport, certificates, fila_proxy, name
):
    driver = Driver(sdk, certificates)
    try:
        slow = {"initial_ms": 600_000, "max_ms": 600_000, "wait_ms": 600_000}
        fila = Connector(driver, transport, certificates).fila(fila_proxy.port, reconnect=slow)
        subscription = fila.subscribe(fila.create(name))
        fila_proxy.take_down()
        fila.wait_for_states("reconnecting")
        send = fila.send(name)
        send.assert_pending()
        fila.close().outcome(timeout_s=3)
        send.error("closed", outcome_unknown=False)
        subscription.pull().outcome()
        fila.wait_for_states("reconnecting", "closed")
        attempts = fila_proxy.accepted
        time.sleep(QUIET_S)
        assert fila_proxy.accepted == attempts
        until(lambda: fila_proxy.connections == 0, "every socket is closed")
    finally:
        status = driver.stop()
    assert status == 0
