"""Listeners, frames, the envelope, CANCEL and the limits on commands."""

import socket
import ssl

import pytest

from broker import NATIVE
from checks import A, assert_waiting, fails, having, unique
from client import AUTH, CANCEL, COMMAND, EVENT, HELLO, RESPONSE, SUBSCRIBE, UNSUBSCRIBE, Value

MIB = 1024 * 1024
PING = {"command": "PING"}
WAITS = [
    ("blocking_queue", {}, "DEQUEUE"),
    ("barrier", {"target": 2}, "WAIT"),
    ("semaphore", {}, "ACQUIRE"),
]


def start_waiting(client, type, options, operation):
    key = client.create(unique(), type, options)
    if type == "semaphore":
        key.op("ACQUIRE")
    return key.start(operation)


def test_a_configured_listener_turns_the_default_off(start_broker, tls_flags):
    assert start_broker(*tls_flags).ports.keys() == {"amaquet", "amaquet tls", "amqp", "http"}


@pytest.mark.parametrize("version", ["TLSv1_2", "TLSv1_3"])
def test_tls_carries_the_published_dialect(connect, authority, new, version):
    context = ssl.create_default_context()
    context.minimum_version = context.maximum_version = ssl.TLSVersion[version]
    authority.configure_trust(context)
    secure = connect(tls=context)
    assert secure.request(HELLO)["name"] == "Amaquet"
    assert new("integer", value=5).through(secure).op("ADD", delta=1) == 6
    bus = new("pubsub")
    subscription = secure.subscribe(bus.name, "c")
    bus.op("PUBLISH", channel="c", value=A)
    assert secure.event(subscription)["payload"] == A


@pytest.mark.parametrize("opcode", [COMMAND, HELLO, AUTH, SUBSCRIBE, UNSUBSCRIBE, CANCEL])
def test_every_response_has_opcode_1(client, broker, new, opcode):
    payload = {**PING, "key": new("pubsub").name, "channel": "c", "request_id": 999}
    client.request(opcode, api_key=broker.create_api_key()["key"], **payload)
    assert (client.last_header.kind, client.last_header.opcode) == (RESPONSE, 1)


@pytest.mark.parametrize(
    "header",
    [{"magic": b"AMQP"}, {"version": 0}, {"version": 2}, {"length": 64 * MIB + 1}],
    ids=str,
)
def test_an_unreadable_header_closes_the_connection_without_a_reply(client, header):
    client.send(COMMAND, b"", **header)
    assert client.read_to_end() == b""


@pytest.mark.parametrize(
    ("opcode", "payload", "header"),
    [
        *((COMMAND, PING, {"kind": kind}) for kind in (0, RESPONSE, EVENT, 9)),
        *((opcode, PING, {}) for opcode in (0, 7, 65535)),
        *((opcode, b"{", {}) for opcode in (COMMAND, AUTH, SUBSCRIBE, UNSUBSCRIBE, CANCEL)),
        *((COMMAND, payload, {}) for payload in (b"", b"[]", b"\xff", b"[" * 10_000, {})),
        (COMMAND, {"command": 1}, {}),
        (COMMAND, {"command": "FLY"}, {}),
        (COMMAND, {"command": "server.ping"}, {}),
        (COMMAND, {"command": "EXISTS", "key": "outside of args"}, {}),
    ],
    ids=lambda it: str(it)[:30],
)
def test_a_bad_request_is_an_error_and_the_connection_stays_open(client, opcode, payload, header):
    with fails("ERROR"):
        client.result(client.send(opcode, payload, **header))
    assert client.call("PING") == "PONG"


@pytest.mark.parametrize(
    "header", [{"flags": 0xFFFF}, {"reserved": 0xFFFF}, {"request_id": 2**64 - 1}], ids=str
)
def test_any_flags_reserved_field_and_request_id_are_accepted(client, header):
    assert client.result(client.send(COMMAND, PING, **header)) == "PONG"


def test_a_payload_may_exceed_the_limit_of_the_family_dialect(client):
    assert client.result(client.send(COMMAND, b'{"command":"PING"}' + b" " * 16 * MIB)) == "PONG"


@pytest.mark.parametrize(
    "extra", [{}, {"args": None}, {"args": {"unknown": 1}}, {"command": "pInG"}], ids=str
)
def test_forms_of_the_envelope(client, extra):
    assert client.request(COMMAND, **PING | extra) == "PONG"


def test_forms_of_create_and_op(client, name):
    assert client.call("create", key=name, type="list") is True
    key = client.create(name, "list", {"unknown": 1})
    assert key.op("push_Back", value=A, unknown=1) == 1
    assert key.call("OP", operation="LEN") == key.call("OP", operation="LEN", args=None) == 1


def test_names_of_arguments_and_types_respect_case(client, name):
    with fails("ERROR", naming="key"):
        client.call("EXISTS", KEY=name)
    with fails("ERROR"):
        client.create(name, "LIST")
    with fails("ERROR"):
        client.set(name, Value("Integer", 1))


def test_responses_may_arrive_out_of_order(client, new):
    queue = new("blocking_queue")
    waiter = queue.start("DEQUEUE")
    assert_waiting(client, waiter)
    queue.op("ENQUEUE", value=A)
    assert client.result(waiter) == A


def test_the_id_of_a_running_command_cannot_be_reused(client, connect, new):
    queue = new("blocking_queue")
    waiter = queue.start("DEQUEUE")
    with fails("DUPLICATE_REQUEST"):
        client.result(client.send(COMMAND, PING, request_id=waiter))
    queue.through(connect()).op("ENQUEUE", value=A)
    assert client.result(waiter) == A
    assert client.result(client.send(COMMAND, PING, request_id=waiter)) == "PONG"


def test_too_many_commands_in_flight_are_busy(client, connect, new):
    queue = new("blocking_queue")
    waiters = [queue.start("DEQUEUE") for _ in range(256)]
    with fails("BUSY"):
        queue.op("LEN")
    assert connect().call("PING") == "PONG"
    assert client.request(CANCEL, request_id=waiters[-1]) == having(cancelled=True)
    with fails("ERROR"):
        client.result(waiters[-1])
    assert queue.op("LEN") == 0


@pytest.mark.parametrize("wait", WAITS, ids=lambda it: it[0])
def test_cancel_ends_a_wait(client, wait):
    waiter = start_waiting(client, *wait)
    assert client.request(CANCEL, request_id=waiter) == {"cancelled": True, "request_id": waiter}
    with fails("ERROR"):
        client.result(waiter)
    assert client.request(CANCEL, request_id=waiter) == {"cancelled": False, "request_id": waiter}


@pytest.mark.parametrize("wait", WAITS, ids=lambda it: it[0])
def test_a_disconnect_ends_a_wait(client, wait):
    waiter = start_waiting(client, *wait)
    client.socket.shutdown(socket.SHUT_WR)
    with fails("ERROR"):
        client.result(waiter)


@pytest.mark.parametrize("ending", ["cancel", "disconnect"])
@pytest.mark.parametrize(("type", "options", "operation"), WAITS)
def test_an_ended_batch_starts_no_wait(client, new, ending, type, options, operation):
    key = new(type, **options)
    if type == "semaphore":
        key.op("ACQUIRE")
    write = {"command": "SET", "args": {"key": unique(), **vars(A)}}
    wait = {"command": "OP", "args": {"key": key.name, "operation": operation}}
    batch = client.start("BATCH", requests=[write] * 100 + [wait])
    if ending == "cancel":
        assert client.request(CANCEL, request_id=batch) == having(cancelled=True)
    else:
        client.socket.shutdown(socket.SHUT_WR)
    *written, stopped = client.result(batch)
    assert all(it["ok"] for it in written) and not stopped["ok"]


def test_the_deadline_ends_a_wait(start_broker):
    with start_broker(NATIVE, "--amaquet-limits-max-wait=100ms").connect() as client:
        for waiter in [start_waiting(client, *wait) for wait in WAITS]:
            with fails("ERROR"):
                client.result(waiter)
        assert client.call("PING") == "PONG"


def test_a_write_beyond_the_memory_limit_is_refused(start_broker):
    with start_broker(NATIVE, "--memory-limit=8MiB").connect() as client:
        first = client.set("first", A)
        with fails("MEMORY_LIMIT"):
            for number in range(200):
                client.set(str(number), Value("utf8_string", "x" * (MIB // 4)))
        assert first.value() == "a"
        assert client.call("DEL", keys=["first"]) == 1
