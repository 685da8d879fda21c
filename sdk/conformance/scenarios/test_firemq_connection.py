"""FireMQ: logging in, TLS, heartbeats, flow control and closing."""

import time

import pytest

from suite.checks import has, until
from suite.fire_peer import Op


def test_connect_and_close(connect, fire_proxy):
    fire = connect.fire(fire_proxy.port, reconnect=None)
    assert fire_proxy.connections == 1
    fire.close().ok()
    fire.wait_for_states("closed")
    until(lambda: fire_proxy.connections == 0, "the socket is closed")


def test_wrong_password(connect, broker):
    connect.start_fire(broker, login="guest:wrong").connecting.error("server", 403, retryable=False)


def test_url_credentials_are_percent_decoded(connect, broker, name):
    broker.api(f"users/{name}", "PUT", {"password": "p@ss:/é%", "tags": ""})
    broker.api(f"permissions/%2F/{name}", "PUT", {"configure": f"^{name}$", "write": ".*", "read": ".*"})
    fire = connect.fire(broker, login=f"{name}:p%40ss%3A%2F%C3%A9%25")
    fire.declare(name)
    fire.call("declare_queue", name=f"{name}-other").error("server", 403)


def test_url_selects_the_virtual_host(connect, broker, name):
    broker.api(f"vhosts/{name}%2Fx", "PUT")
    broker.api(f"permissions/{name}%2Fx/guest", "PUT", {"configure": ".*", "write": ".*", "read": ".*"})
    connect.fire(broker, vhost=f"{name}%2Fx").declare(name)
    has(broker.api(f"queues/{name}%2Fx/{name}"), vhost=f"{name}/x")


def test_unreachable_server(connect, fire_proxy):
    fire_proxy.take_down()
    connect.start_fire(fire_proxy.port).connecting.error("closed")


@pytest.mark.tls_options
def test_untrusted_server_is_refused(connect, broker, certificates):
    connect.start_fire(broker, tls={"ca": certificates.other_ca}).connecting.error("closed")
    connect.start_fire(broker, tls=None).connecting.error("closed")


@pytest.mark.tls_options
def test_client_certificate(connect, mutual_tls_broker, certificates, name):
    connect.start_fire(mutual_tls_broker).connecting.error("closed")
    tls = {"ca": certificates.ca, "cert": certificates.client_cert, "key": certificates.client_key}
    fire = connect.fire(mutual_tls_broker, tls=tls)
    fire.publish(fire.declare(name)).ok()
    mutual_tls_broker.wait_for(name, depth=1)


def test_heartbeats_keep_an_idle_connection(connect, broker, name):
    fire = connect.fire(broker, heartbeat_s=1, reconnect=False)
    # Each side gives up after two silent intervals.
    time.sleep(2.6)
    fire.declare(name)
    assert fire.states() == []


def test_silent_server_is_detected(connect, fire_proxy, name):
    fire = connect.fire(fire_proxy.port, heartbeat_s=1, reconnect=False)
    fire_proxy.drops_replies = True
    fire.call("declare_queue", name=name).error("closed", outcome_unknown=True)


def test_publishes_wait_during_flow(connect, fire_peer):
    fire = connect.start_fire(fire_peer.port, reconnect=False)
    server = fire_peer.accept()
    has(server.welcome(), ver=1)
    fire.connecting.ok()
    server.send(Op.FLOW, pause=True)
    server.round_trip()
    publish = fire.publish("key")
    publish.assert_pending()
    server.round_trip()
    server.send(Op.FLOW, pause=False)
    has(server.expect(Op.PUBLISH), seq=1, key="key", persistent=True)
    publish.assert_pending()
    server.send(Op.CONFIRM, upto=1)
    publish.ok()


def test_publishes_are_pipelined(connect, fire_peer):
    fire = connect.start_fire(fire_peer.port, reconnect=False)
    server = fire_peer.accept()
    server.welcome()
    fire.connecting.ok()
    reply = fire.call("publish_many", messages=[{"exchange": "", "key": "k", "body": b"x"}] * 50)
    assert [server.expect(Op.PUBLISH)["seq"] for _ in range(50)] == list(range(1, 51))
    server.send(Op.CONFIRM, seq=7, nack=True, code=406, msg="full", unknown_key=1)
    server.send(Op.CONFIRM, upto=50)
    assert [index for index, it in enumerate(reply.ok()["results"], 1) if it.get("error")] == [7]


def test_credit_returns_in_halves(fire, broker, name):
    fire.fill(fire.declare(name), [b"x"] * 20)
    subscription = fire.subscribe(name, prefetch=8)
    deliveries = subscription.take(8)
    fire.ack(*deliveries[:3])
    broker.wait_for(name, depth=12, in_flight=5)
    fire.ack(deliveries[3])
    broker.wait_for(name, depth=8, in_flight=8)


def test_closing_requeues_unsettled_deliveries(connect, fire, broker, name):
    fire.fill(fire.declare(name), [b"acked", b"unsettled"])
    subscription = fire.subscribe(name)
    acked, _ = subscription.take(2)
    subscription.assert_quiet()
    fire.ack(acked)
    fire.close().ok()
    has(subscription.pull().ok(), end=True)
    broker.wait_for(name, depth=1, in_flight=0)
    has(connect.fire(broker).get(name), body=b"unsettled", redelivered=True)


def test_closing_waits_for_confirms(connect, fire_peer):
    fire = connect.start_fire(fire_peer.port, reconnect=False)
    server = fire_peer.accept()
    server.welcome()
    fire.connecting.ok()
    publish = fire.publish("key")
    server.expect(Op.PUBLISH)
    fire.close().assert_pending()
    server.send(Op.CONFIRM, upto=1)
    publish.ok()


def test_calls_after_closing_fail(fire, broker, name):
    fire.declare(name)
    fire.close().ok()
    fire.publish(name).error("closed", outcome_unknown=False)
    fire.call("get", queue=name).error("closed")
    fire.start_subscribe(name)[1].error("closed")
    fire.close().ok()
    broker.wait_for(name, depth=0, active_consumers=0)


def test_connection_name(connect, broker, name):
    connect.fire(broker, name=name)
    until(lambda: broker.has_connection(name), "the broker lists the name")
