"""Fila: a refusal never reorders the sends to a queue."""

import pytest

from suite.fila_peer import Code, Op


@pytest.fixture
def scripted(connect, fila_peer):
    fila = connect.start_fila(fila_peer.port)
    server = fila_peer.accept()
    server.welcome()
    fila.connecting.ok()
    return fila, server


def in_transit(fila, server, *payloads):
    """Returns each send with its own request."""
    return [(fila.send("q", it), server.expect(Op.ENQUEUE)) for it in payloads]


def await_refusals(server):
    """The client has read every earlier frame when it answers a ping."""
    server.send(Op.PING, 1 << 31 | 1)
    server.expect(Op.PONG)


def test_later_sends_follow_the_refused_ones(scripted):
    fila, server = scripted
    (first, first_request), (second, second_request) = in_transit(fila, server, b"<1>", b"<2>")
    server.refuse(first_request, Code.CHANNEL_FULL, retry_after_ms="400")
    server.refuse(second_request, Code.CHANNEL_FULL, retry_after_ms="1")
    await_refusals(server)
    third = fila.send("q", b"<3>")
    stored = b""
    while stored.count(b">") < 3:
        server.confirm(request := server.expect(Op.ENQUEUE))
        stored += request.body
    assert stored.index(b"<1>") < stored.index(b"<2>") < stored.index(b"<3>")
    for send in first, second, third:
        send.ok()


@pytest.mark.parametrize("is_refusal_first", [True, False])
def test_a_send_that_was_overtaken_in_transit_fails(scripted, is_refusal_first):
    fila, server = scripted
    (first, first_request), (second, second_request) = in_transit(fila, server, b"<1>", b"<2>")
    if not is_refusal_first:
        server.confirm(second_request)
    server.refuse(first_request, Code.CHANNEL_FULL, retry_after_ms="1")
    if is_refusal_first:
        server.confirm(second_request)
    second.ok()
    first.error("server", Code.CHANNEL_FULL, retryable=True, outcome_unknown=False)
    [(third, request)] = in_transit(fila, server, b"<3>")
    assert b"<1>" not in request.body
    server.confirm(request)
    third.ok()


def test_a_send_to_another_queue_overtakes_nothing(scripted):
    fila, server = scripted
    [(first, request)] = in_transit(fila, server, b"<1>")
    other = fila.send("other")
    server.confirm(server.expect(Op.ENQUEUE))
    other.ok()
    server.refuse(request, Code.CHANNEL_FULL, retry_after_ms="1")
    server.confirm(server.expect(Op.ENQUEUE))
    first.ok()


def test_a_send_at_the_limit_of_its_tenant_holds_back_no_other(scripted):
    fila, server = scripted
    [(send, request)] = in_transit(fila, server, b"<1>")
    server.refuse(request, Code.CHANNEL_FULL, retry_after_ms="100", scope="tenant")
    send.error("server", Code.CHANNEL_FULL, retryable=True, outcome_unknown=False)
