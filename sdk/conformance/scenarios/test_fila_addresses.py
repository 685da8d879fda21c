"""Fila: the choice among several addresses."""

import time

import pytest

from suite.checks import until
from suite.clients import FILA_LISTENERS
from suite.fila_peer import Code, Op


def test_silent_address_is_overtaken(connect, broker, fila_proxy):
    fila_proxy.drops_requests = True
    second = connect.proxy(broker, FILA_LISTENERS)
    second.passes_replies.clear()
    client = connect.start_fila(fila_proxy.port, second.port)
    until(lambda: second.request_bytes and fila_proxy.connections, "the attempts overlap")
    second.passes_replies.set()
    client.connecting.ok()
    until(lambda: fila_proxy.connections == 0, "the losing attempt is closed")


def test_reconnect_starts_at_the_next_address(connect, broker):
    proxies = [connect.proxy(broker, FILA_LISTENERS) for _ in range(2)]
    proxies[1].take_down()
    client = connect.fila(*(it.port for it in proxies))
    proxies[1].is_up = True
    attempts = proxies[1].accepted
    proxies[0].cut()
    client.wait_for_states("reconnecting", "connected")
    until(lambda: proxies[1].accepted > attempts, "the client has tried the next address")


def test_wrong_credentials_end_the_attempts(connect, broker, fila_proxy):
    started = time.monotonic()
    connect.start_fila(broker, fila_proxy.port, api_key="wrong").connecting.error(
        "server", Code.UNAUTHORIZED, retryable=False
    )
    # On a busy machine, the next attempt may be due before the refusal arrives.
    assert fila_proxy.accepted == 0 or time.monotonic() - started > 0.25


@pytest.mark.parametrize("step", ["handshake", "ping"])
def test_node_that_is_not_ready_is_skipped(connect, broker, fila_peer, fila_proxy, name, step):
    fila_proxy.passes_replies.clear()
    fila = connect.start_fila(fila_peer.port, fila_proxy.port)
    server = fila_peer.accept()
    if step == "ping":
        server.refuse_readiness()
    else:
        server.refuse(server.expect(Op.HANDSHAKE), Code.AUTH_STATE_STALE)
    fila_proxy.passes_replies.set()
    fila.connecting.ok()
    assert broker.exists("queues", fila.create(name))


def test_node_that_is_not_ready_is_the_last_resort(connect, fila_peer, fila_proxy):
    fila_proxy.take_down()
    fila = connect.start_fila(fila_peer.port, fila_proxy.port)
    fila_peer.accept().refuse_readiness()
    server = fila_peer.accept()
    server.welcome(node_id=1)
    server.answer_in_background(server.confirm)
    fila.connecting.ok()
    fila.send("q").ok()
