"""FireMQ: a reconnect while the broker still holds the locks of the lost connection."""

from suite.checks import has, until
from suite.clients import Fire, Subscription
from suite.proxy import Proxy


def reconnect_with_stale_lock(fire: Fire, proxy: Proxy, name: str) -> Subscription:
    """Returns the subscription to a queue that stays locked until the proxy passes the close."""
    locked = fire.subscribe(fire.declare(f"{name}-locked", durable=False, exclusive=True))
    proxy.passes_close.clear()
    proxy.cut()
    fire.wait_for_states("reconnecting")
    return locked


def test_client_outlasts_its_own_stale_locks(connect, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    # The broker deletes this exchange and both queues when it notices the old connection's end.
    fire.call("declare_exchange", name=name, type="fanout", durable=False, auto_delete=True).ok()
    owned = fire.declare(f"{name}-owned", durable=False, exclusive=True)
    consumed = fire.declare(f"{name}-consumed", durable=False, auto_delete=True)
    for queue in (owned, consumed):
        fire.call("bind", exchange=name, queue=queue, key="").ok()
    subscriptions = [fire.subscribe(owned), fire.subscribe(consumed, exclusive=True)]
    fire_proxy.passes_close.clear()
    fire_proxy.cut()
    until(lambda: fire_proxy.accepted > 1, "the client has a new connection")
    subscriptions[0].assert_quiet()
    fire_proxy.passes_close.set()
    fire.wait_for_states("reconnecting", "connected")
    fire.publish("", b"after", name, mandatory=True).ok()
    for subscription in subscriptions:
        has(subscription.next(), body=b"after")


def test_calls_continue_while_a_queue_is_locked(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    fire.call("declare_exchange", name=name, type="fanout").ok()
    locked = reconnect_with_stale_lock(fire, fire_proxy, name)
    queue = fire.declare("", durable=False, exclusive=True)
    subscription = fire.subscribe(queue)
    fire.publish(queue, b"during").ok()
    has(subscription.next(), body=b"during")
    fire.call("delete_exchange", name=name).ok()
    fire.publish(f"{name}-locked", b"deleted with the old queue", mandatory=True).ok()
    assert fire.states() == ["reconnecting"]

    fire_proxy.passes_close.set()
    fire.wait_for_states("reconnecting", "connected")
    fire.publish(f"{name}-locked", b"after").ok()
    has(locked.next(), body=b"after")
    # The retries have neither repeated nor undone the calls.
    has(fire.call("check_queue", name=queue).ok(), name=queue, consumers=1)
    assert not broker.exists("exchanges", name)
    assert fire_proxy.accepted == 2


def test_connection_is_lost_again_while_a_queue_is_locked(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port, resend=True)
    locked = reconnect_with_stale_lock(fire, fire_proxy, name)
    fire.declare(name)
    fire_proxy.drops_replies = True
    publish = fire.publish(name)
    broker.wait_for(name, depth=1)
    fire_proxy.cut()
    publish.ok()
    broker.wait_for(name, depth=2)

    fire_proxy.passes_close.set()
    fire.wait_for_states("reconnecting", "connected")
    fire.publish(f"{name}-locked", b"after").ok()
    has(locked.next(), body=b"after")


def test_close_waits_for_the_broker_while_a_queue_is_locked(connect, broker, fire_proxy, name):
    fire = connect.fire(fire_proxy.port)
    subscription = fire.subscribe(fire.declare(name), prefetch=1)
    # The lost connection keeps the first message, so the second one arrives on the new connection.
    fire.fill(name, [b"held", b"acked"])
    subscription.next()
    reconnect_with_stale_lock(fire, fire_proxy, name)
    delivery = subscription.next()
    has(delivery, body=b"acked")
    fire.call("check_queue", name=name).ok()  # A delivery can precede the end of the first pass.

    fire_proxy.passes_replies.clear()
    fire.ack(delivery)
    closing = fire.close()
    closing.assert_pending()
    fire_proxy.passes_replies.set()
    closing.ok()
    fire.wait_for_states("reconnecting", "closed")
    fire_proxy.passes_close.set()
    broker.wait_for(name, depth=1, in_flight=0)
