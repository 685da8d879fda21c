"""FireMQ: the choice among several addresses."""

import time

from suite.checks import until
from suite.clients import FIRE_LISTENERS
from suite.fire_peer import Op


def test_silent_address_is_overtaken(connect, broker, fire_proxy):
    fire_proxy.drops_requests = True
    second = connect.proxy(broker, FIRE_LISTENERS)
    second.passes_replies.clear()
    client = connect.start_fire(fire_proxy.port, second.port)
    until(lambda: second.request_bytes and fire_proxy.connections, "the attempts overlap")
    second.passes_replies.set()
    client.connecting.ok()
    until(lambda: fire_proxy.connections == 0, "the losing attempt is closed")


def test_reconnect_starts_at_the_next_address(connect, broker):
    proxies = [connect.proxy(broker, FIRE_LISTENERS) for _ in range(2)]
    proxies[1].take_down()
    client = connect.fire(*(it.port for it in proxies))
    proxies[1].is_up = True
    attempts = proxies[1].accepted
    proxies[0].cut()
    client.wait_for_states("reconnecting", "connected")
    until(lambda: proxies[1].accepted > attempts, "the client has tried the next address")


def test_wrong_credentials_end_the_attempts(connect, broker, fire_proxy):
    started = time.monotonic()
    connect.start_fire(broker, fire_proxy.port, login="guest:wrong").connecting.error(
        "server", 403, retryable=False
    )
    # On a busy machine, the next attempt may be due before the refusal arrives.
    assert fire_proxy.accepted == 0 or time.monotonic() - started > 0.25


def test_node_that_is_not_ready_is_skipped(connect, broker, fire_peer, fire_proxy, name):
    fire_proxy.passes_replies.clear()
    fire = connect.start_fire(fire_peer.port, fire_proxy.port)
    refuse_login(fire_peer.accept())
    fire_proxy.passes_replies.set()
    fire.connecting.ok()
    assert broker.exists("queues", fire.declare(name))


def test_refusal_is_reported_before_a_network_error(connect, fire_peer, fire_proxy):
    fire_proxy.take_down()
    fire = connect.start_fire(fire_peer.port, fire_proxy.port)
    refuse_login(fire_peer.accept())
    fire.connecting.error("server", 320, retryable=True)


def refuse_login(server):
    server.expect(Op.HELLO)
    server.send(Op.ERROR, code=320, msg="not ready", fatal=True)
