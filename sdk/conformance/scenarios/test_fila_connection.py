"""Fila: the handshake, TLS, closing, and answers that only a scripted server gives."""

import struct
import time
import uuid

import pytest

from suite.checks import has, now_ms, until
from suite.fila_peer import Code, Op, string


@pytest.fixture
def scripted(connect, fila_peer):
    """A client, and the scripted server's end of its connection."""
    fila = connect.start_fila(fila_peer.port)
    server = fila_peer.accept()
    server.welcome(trailing=b"later field")
    fila.connecting.ok()
    return fila, server


def test_connect_and_close(connect, fila_proxy, name):
    fila = connect.fila(fila_proxy.port, reconnect=None)
    subscription = fila.subscribe(fila.create(name))
    subscription.assert_quiet()
    assert fila_proxy.accepted == 1
    fila.close().ok()
    has(subscription.pull().ok(), end=True)
    fila.wait_for_states("closed")
    until(lambda: fila_proxy.connections == 0, "the socket is closed")
    fila.send(name).error("closed", outcome_unknown=False)
    fila.admin("list_queues").error("closed")
    fila.close().ok()


def test_missing_wrong_and_revoked_keys(connect, broker, name):
    for key in (None, "wrong"):
        connect.start_fila(broker, api_key=key).connecting.error("server", Code.UNAUTHORIZED, retryable=False)
    key = broker.api("tanda/keys", "POST", {"name": name, "is_superadmin": True})
    fila = connect.fila(broker, api_key=key["key"])
    subscription = fila.subscribe(fila.create(name))
    broker.api(f"tanda/keys/{key['key_id']}", "DELETE")
    subscription.pull().error("server", Code.UNAUTHORIZED)
    until(lambda: fila.states()[-1:] == ["closed"], "the client stops reconnecting")
    fila.send(name).error()


def test_unreachable_seed_is_skipped(connect, broker, fila_proxy, name):
    fila_proxy.take_down()
    connect.start_fila(fila_proxy.port).connecting.error("closed")
    connect.fila(fila_proxy.port, broker).create(name)
    assert broker.exists("queues", name)


@pytest.mark.tls_options
def test_untrusted_server_is_refused(connect, broker, certificates):
    connect.start_fila(broker, tls={"ca": certificates.other_ca}).connecting.error("closed")


@pytest.mark.tls_options
def test_client_certificate(connect, mutual_tls_broker, certificates, name):
    connect.start_fila(mutual_tls_broker).connecting.error("closed")
    tls = {"ca": certificates.ca, "cert": certificates.client_cert, "key": certificates.client_key}
    fila = connect.fila(mutual_tls_broker, tls=tls)
    fila.send(fila.create(name)).ok()
    mutual_tls_broker.wait_for(name, depth=1)


def test_unsupported_version(connect, fila_peer):
    fila = connect.start_fila(fila_peer.port)
    server = fila_peer.accept()
    server.refuse(server.expect(Op.HANDSHAKE), Code.UNSUPPORTED_VERSION, max_version="0")
    fila.connecting.error("server", Code.UNSUPPORTED_VERSION, metadata={"max_version": "0"}, retryable=False)


def test_pings_are_answered(scripted):
    _, server = scripted
    server.send(Op.PING, 0x8000_0007)
    assert server.expect(Op.PONG).request == 0x8000_0007


def test_channel_full_is_retried_after_the_requested_delay(scripted):
    fila, server = scripted
    send = fila.send("q", b"payload")
    first = server.expect(Op.ENQUEUE)
    refused_at = time.monotonic()
    server.refuse(first, Code.CHANNEL_FULL, retry_after_ms="400")
    second = server.expect(Op.ENQUEUE)
    assert time.monotonic() - refused_at >= 0.39
    assert second.body == first.body
    [message_id] = server.confirm(second)
    has(send.ok(), id=message_id)


def test_unknown_outcome_of_a_cluster_is_not_retried(scripted):
    fila, server = scripted
    send = fila.send("q")
    server.refuse(server.expect(Op.ENQUEUE), Code.NODE_NOT_READY, outcome="unknown")
    send.error("server", Code.NODE_NOT_READY, outcome_unknown=True)


@pytest.mark.parametrize("code", [Code.AUTH_STATE_STALE, Code.NODE_NOT_READY], ids=["stale", "not-ready"])
def test_refused_send_is_retried(connect, fila_peer, fila_proxy, fila, broker, name, code):
    fila.create(name)
    fila_proxy.take_down()
    client = connect.start_fila(fila_peer.port, fila_proxy.port)
    server = fila_peer.accept()
    server.welcome()
    client.connecting.ok()
    fila_peer.stop_listening()
    fila_proxy.is_up = True
    send = client.send(name)
    server.refuse(server.expect(Op.ENQUEUE), code)
    # A node that was not ready has recovered; one with stale keys has not.
    if code == Code.NODE_NOT_READY:
        server.answer_in_background(server.confirm)
        send.ok()
    else:
        server.answer_in_background(lambda frame: server.refuse(frame, code))
        send.ok()
        broker.wait_for(name, depth=1)


def test_trailing_bytes_are_ignored(scripted):
    fila, server = scripted
    send = fila.send("q")
    [message_id] = server.confirm(server.expect(Op.ENQUEUE), trailing=b"later field")
    has(send.ok(), id=message_id)

    subscription, subscribing = fila.start_subscribe("q")
    consume = server.expect(Op.CONSUME)
    server.send(Op.CONSUME_OK, consume.request, string("consumer") + b"later field")
    subscribing.ok()
    message = uuid.UUID(message_id).bytes + string("q") + b"\0\0" + b"\0\0\0\2hi" + string("")
    message += struct.pack(">IIIQQQ", 1, 1, 0, now_ms(), now_ms(), now_ms() + 60_000)
    server.send(Op.DELIVERY, consume.request, b"\0\0\0\1" + message + b"later field")
    has(subscription.next(), id=message_id, payload=b"hi")


def test_unknown_opcode_fails_only_its_request(scripted):
    fila, server = scripted
    server.send(Op.UNASSIGNED, 0x8000_0001, b"unsolicited")
    send = fila.send("q")
    server.send(Op.UNASSIGNED, server.expect(Op.ENQUEUE).request, b"answer")
    send.error("server", Code.INVALID_FRAME)
    send = fila.send("q")
    server.confirm(server.expect(Op.ENQUEUE))
    send.ok()
    assert fila.states() == []


def test_unknown_error_code_and_metadata_are_kept(scripted):
    fila, server = scripted
    send = fila.send("q")
    server.refuse(server.expect(Op.ENQUEUE), 0x7E, shard="7", zone="é")
    error = send.error("server", 0x7E, metadata={"shard": "7", "zone": "é"}, retryable=False)
    assert "scripted refusal" in error["message"]


def test_concurrent_sends_share_frames(scripted):
    fila, server = scripted

    def frames_for(count):
        reply = fila.call("send_many", messages=[{"queue": "q", "payload": b"x"}] * count)
        ids, frames = [], 0
        while len(ids) < count:
            ids += server.confirm(server.expect(Op.ENQUEUE))
            frames += 1
        assert sorted(result["ok"]["id"] for result in reply.ok()["results"]) == sorted(ids)
        return frames

    # An SDK adds no wait, so a writer that keeps up with the callers has nothing to batch in that round.
    assert any(frames_for(500) <= 250 for _ in range(10))


def test_closing_waits_for_confirms(scripted):
    fila, server = scripted
    send = fila.send("q")
    enqueue = server.expect(Op.ENQUEUE)
    fila.close().assert_pending()
    [message_id] = server.confirm(enqueue)
    has(send.ok(), id=message_id)
