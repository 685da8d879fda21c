"""FireMQ: cut connections and restarts."""

import time

from suite.checks import QUIET_S, has, until
from suite.clients import RECONNECT, Connector
from suite.driver import Driver


def test_topology_and_subscriptions_are_restored(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    inner = f"{name}-inner"
    for exchange in (name, inner):
        fire.call("declare_exchange", name=exchange, type="fanout", durable=False).ok()
    queue = fire.declare("", durable=False, exclusive=True)
    fire.call("bind", exchange=name, to_exchange=inner, key="").ok()
    fire.call("bind", exchange=inner, queue=queue, key="").ok()
    subscription = fire.subscribe(queue)
    subscription.assert_quiet()

    fire_proxy.take_down()
    fire.wait_for_states("reconnecting")
    for exchange in (name, inner):
        broker.api(f"exchanges/%2F/{exchange}", "DELETE")
    publish = fire.publish("", b"waited", name, mandatory=True)
    publish.assert_pending()
    fire_proxy.is_up = True
    publish.ok()
    has(subscription.next(), body=b"waited")
    fire.wait_for_states("reconnecting", "connected")


def test_server_named_queue_is_restored_once(connect, broker, fire_proxy, name):
    kept, deleted = f"{name}-kept", f"{name}-deleted"
    fire = connect.fire(fire_proxy.port)
    queue = fire.declare("", durable=False, exclusive=True)
    for exchange in (kept, deleted):
        broker.api(f"exchanges/%2F/{exchange}", "PUT", {"type": "fanout"})
        fire.call("bind", exchange=exchange, queue=queue, key="").ok()
    before = {it["name"] for it in broker.api("queues")}
    # The client cannot restore this exchange, and the 404 of its binding may cause a second pass.
    broker.api(f"exchanges/%2F/{deleted}", "DELETE")
    fire_proxy.cut()
    fire.wait_for_states("reconnecting", "connected")
    created = {it["name"] for it in broker.api("queues")} - before
    assert len(created) == 1, created
    fire.publish("", b"after", kept, mandatory=True).ok()
    has(fire.get(queue), body=b"after")


def test_removed_topology_is_not_restored(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    fire.call("declare_exchange", name=name, type="direct").ok()
    fire.call("delete_exchange", name=name).ok()
    fire.call("delete_queue", name=fire.declare(f"{name}-deleted")).ok()
    binding = {"exchange": "amq.direct", "queue": fire.declare(name), "key": name}
    fire.call("bind", **binding).ok()
    fire.call("unbind", **binding).ok()
    fire.subscribe(name).cancel()
    broker.wait_for(name, active_consumers=0)
    fire_proxy.cut()
    fire.wait_for_states("reconnecting", "connected")
    fire.publish(name, exchange="amq.direct", mandatory=True).error("unroutable")
    has(fire.call("check_queue", name=name).ok(), consumers=0)
    assert not broker.exists("exchanges", name)
    assert not broker.exists("queues", f"{name}-deleted")


def test_old_delivery_tags_are_never_sent(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    fire.fill(fire.declare(name), [b"once"])
    subscription = fire.subscribe(name)
    old = subscription.next()
    fire_proxy.cut()
    new = subscription.next()
    has(new, body=b"once", redelivered=True)
    # Both deliveries have tag 1. The SDK may fail the call or ignore it.
    fire.settle("ack", old).outcome()
    fire.publish(fire.declare(f"{name}-barrier")).ok()
    broker.wait_for(name, in_flight=1)
    fire.ack(new)
    broker.wait_for(name, depth=0, in_flight=0)


def test_unconfirmed_publish_has_an_unknown_outcome(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    fire.declare(name)
    fire_proxy.drops_replies = True
    publish = fire.publish(name)
    broker.wait_for(name, depth=1)
    fire_proxy.cut()
    publish.error("closed", outcome_unknown=True)
    fire.publish(name).ok()
    broker.wait_for(name, depth=2)


def test_resending_is_opt_in(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port, resend=True)
    fire.declare(name)
    fire_proxy.drops_replies = True
    publish = fire.publish(name)
    broker.wait_for(name, depth=1)
    fire_proxy.cut()
    publish.ok()
    broker.wait_for(name, depth=2)


def test_restart_loses_nothing_confirmed(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    bodies = [b"%d" % number for number in range(20)]
    fire.fill(fire.declare(name), bodies)
    subscription = fire.subscribe(name, prefetch=1)
    old = subscription.next()
    broker.restart()
    fire.settle("ack", old).outcome()
    for body in bodies:
        delivery = subscription.next()
        has(delivery, body=body)
        fire.ack(delivery)
    broker.wait_for(name, depth=0, in_flight=0, active_consumers=1)


def test_calls_wait_for_a_limited_time(connect, fire_proxy, name):
    fire = connect.fire(fire_proxy.port, reconnect=RECONNECT | {"wait_ms": 200})
    fire_proxy.take_down()
    fire.wait_for_states("reconnecting")
    fire.publish(name).error("closed", outcome_unknown=False)
    fire_proxy.is_up = True
    fire.wait_for_states("reconnecting", "connected")
    fire.publish(fire.declare(name)).ok()


def test_reconnecting_can_be_disabled(connect, fire_proxy, name):
    fire = connect.fire(fire_proxy.port, reconnect=False)
    subscription = fire.subscribe(fire.declare(name))
    fire_proxy.cut()
    subscription.pull().error("closed")
    fire.wait_for_states("closed")
    assert fire_proxy.accepted == 1


def test_refused_credentials_end_the_attempts(connect, broker, fire_proxy, name):
    broker.api(f"users/{name}", "PUT", {"password": "secret", "tags": ""})
    broker.api(f"permissions/%2F/{name}", "PUT", {"configure": ".*", "write": ".*", "read": ".*"})
    fire = connect.fire(fire_proxy.port, login=f"{name}:secret")
    subscription = fire.subscribe(fire.declare(name))
    fire_proxy.take_down()
    fire.wait_for_states("reconnecting")
    broker.api(f"users/{name}", "DELETE")
    fire_proxy.is_up = True
    fire.wait_for_states("reconnecting", "closed")
    subscription.pull().error()


def test_closing_during_a_reconnect_is_prompt_and_leaks_nothing(
    sdk, transport, certificates, fire_proxy, name
):
    driver = Driver(sdk, certificates)
    try:
        slow = {"initial_ms": 600_000, "max_ms": 600_000, "wait_ms": 600_000}
        fire = Connector(driver, transport, certificates).fire(fire_proxy.port, reconnect=slow)
        subscription = fire.subscribe(fire.declare(name))
        fire_proxy.take_down()
        fire.wait_for_states("reconnecting")
        publish = fire.publish(name)
        publish.assert_pending()
        fire.close().outcome(timeout_s=3)
        publish.error("closed", outcome_unknown=False)
        subscription.pull().outcome()
        fire.wait_for_states("reconnecting", "closed")
        attempts = fire_proxy.accepted
        time.sleep(QUIET_S)
        assert fire_proxy.accepted == attempts
        until(lambda: fire_proxy.connections == 0, "every socket is closed")
    finally:
        status = driver.stop()
    assert status == 0


def test_an_outage_is_logged(connect, fire_proxy):
    connect.fire(fire_proxy.port)
    fire_proxy.cut()
    connect.driver.logged("reconnecting")
    connect.driver.logged("reconnected")
    assert "guest" not in "".join(connect.driver.log)
