"""The Fila codec against test-vectors/fila, through the methods that use it."""

import asyncio
import dataclasses
from datetime import datetime
from types import SimpleNamespace
from typing import get_args

import pytest
from peer import by_name, fila_frame, vectors

from tanda import InvalidArgumentError, ProtocolError, ServerError, TandaError, fila
from tanda._options import Settings
from tanda.fila import _records as records
from tanda.fila import _wire as wire
from tanda.fila._batcher import Batcher
from tanda.fila._delivery import Envelope, Leases
from tanda.fila._lease import LeaseTable
from tanda.fila._message import encode_message
from tanda.fila._owner import Owner
from tanda.fila._session import FilaSession
from tanda.fila._wire import Op, Reader

FRAMES = vectors("fila", "frames")
NAMED = {it["name"]: it for it in FRAMES}
Key = fila.KeyPart

# The call that must produce each administrative request, by the vector's name.
ADMIN = {
    "create a queue of defaults": lambda it: it.create_queue("plain"),
    "create a queue with everything set": lambda it: it.create_queue(
        "orders",
        on_enqueue="function on_enqueue(msg) return {} end",
        on_failure="",
        visibility_timeout=30,
        ordering=[Key("header", "customer"), Key("attribute", "region")],
        when_ordering_key_missing="unordered",
        dedup_key=[Key("idempotency_key"), Key("payload_hash"), Key("headers_hash")],
        dedup_window=600,
        script_failure="park",
        park_dead_letter_after=9,
        max_attempts=5,
        backoff="exponential",
        backoff_initial=1,
        backoff_max=60,
        delivery_durability="fast",
        reclaim_grace=5,
    ),
    "update nothing": lambda it: it.update_queue("orders"),
    "update everything": lambda it: it.update_queue(
        "orders",
        on_enqueue="-- new",
        on_failure="",
        visibility_timeout=0.001,
        dedup_window=0.002,
        max_attempts=3,
        backoff="fixed",
        backoff_initial=0.004,
        backoff_max=0.005,
        delivery_durability="fast",
        reclaim_grace=0.006,
        park_dead_letter_after=7,
    ),
    "delete a queue": lambda it: it.delete_queue("orders"),
    "ask for stats": lambda it: it.queue_stats("orders"),
    "ask for all queues": lambda it: it.list_queues(),
    "set configuration": lambda it: it.set_config("rate", "10"),
    "ask for configuration": lambda it: it.get_config("rate"),
    "ask for configuration by prefix": lambda it: it.list_config(),
    "redrive": lambda it: it.redrive("orders.dlq", count=10, reclassify="unclassified"),
    "create a key": lambda it: it.create_api_key("ci"),
    "revoke a key": lambda it: it.revoke_api_key("k1"),
    "ask for keys": lambda it: it.list_api_keys(),
    "set permissions": lambda it: it.set_acl(
        "k1", [fila.Permission("produce", "orders.*"), fila.Permission("admin", "*")]
    ),
    "ask for permissions": lambda it: it.get_acl("k1"),
    "ask for a throttle": lambda it: it.throttle_stats("provider"),
    "ask for a bucket": lambda it: it.throttle_bucket("provider", "example.org"),
    "ask for routes": lambda it: it.routes("orders", "mail"),
    "drain a node": lambda it: it.drain_node(3),
    "move a leader": lambda it: it.move_queue_leader("orders", 2),
    "pause rebalancing": lambda it: it.set_rebalancing("paused", pause=60),
    "ask for the cluster": lambda it: it.cluster_status(),
}
CALL_FOR_REPLY = {int(NAMED[name]["number"], 16) - 1: call for name, call in ADMIN.items()}
ROUTER = SimpleNamespace(
    settings=Settings(), learn=lambda *_: None, reconnector=SimpleNamespace(on_crash=[])
)


def each(*opcodes):
    selected = [it for it in FRAMES if it["opcode"] in opcodes]
    return pytest.mark.parametrize("vector", selected, ids=by_name)


def body_of(vector):
    return bytes.fromhex(vector["frame"])[10:]


def seconds(ms):
    return None if ms is None else ms / 1000


def error_name(code):
    return fila.ErrorCode(code).name.replace("_", "").lower() if code else "ok"


def call_admin(call, reply, sent):
    async def request(op, body, idempotent):
        sent.append((op, body))
        return Reader(reply)

    with pytest.raises(StopIteration) as stop:
        call(fila.AsyncAdmin(SimpleNamespace(call=request))).send(None)
    return stop.value.value


def leaves(value):
    """Flatten a result or a vector's fields into values in wire order."""
    if dataclasses.is_dataclass(value):
        value = vars(value)
    if isinstance(value, dict | list | tuple):
        items = value.values() if isinstance(value, dict) else value
        return [leaf for item in items for leaf in leaves(item)]
    if isinstance(value, datetime):
        return [round(value.timestamp() * 1000)]
    return [round(value * 1000) if isinstance(value, float) else 0 if value is None else value]


class FakeLink:
    error = None
    address = "peer"

    def __init__(self):
        self.output = b""
        self.writable = SimpleNamespace(is_set=lambda: True)

    def write(self, data):
        self.output += data


def with_session(test, **settings):
    async def run():
        return await test(FilaSession(FakeLink(), Settings(**settings)))

    return asyncio.run(run())


@pytest.mark.parametrize("vector", FRAMES, ids=by_name)
def test_a_frame_survives_splitting_and_bytewise_input(vector):
    op, request_id, body = int(vector["number"], 16), vector["request_id"], body_of(vector)
    assert list(wire.frames(op, request_id, body, 65536)) == [bytes.fromhex(vector["frame"])]

    async def test(session):
        data = b"".join(wire.frames(op, request_id, body, 13))
        frames = [it for n in range(len(data)) for it in session._framer.feed(data[n : n + 1])]
        return [session._reassemble(*wire.HEADER.unpack(it[:6]), it[6:]) for it in frames]

    *unfinished, last = with_session(test)
    assert last == body and not any(unfinished)


@pytest.mark.parametrize("name", ADMIN)
def test_admin_requests(name):
    sent = []
    call_admin(ADMIN[name], bytes(200), sent)
    assert sent == [(int(NAMED[name]["number"], 16), body_of(NAMED[name]))]


@each(*{it["opcode"] for it in FRAMES if int(it["number"], 16) in CALL_FOR_REPLY})
def test_admin_results(vector):
    call, body = CALL_FOR_REPLY[int(vector["number"], 16)], body_of(vector)
    fields = dict(vector["fields"])
    if (code := fields.pop("error_code")) != "Ok":
        if code == "InvalidConfigValue" and vector["opcode"] == "GetConfigResult":
            assert call_admin(call, body, []) is None
            return
        with pytest.raises(ServerError) as refusal:
            call_admin(call, body, [])
        assert error_name(refusal.value.code) == code.lower()
        return

    result = call_admin(call, body + b"a later field", [])
    if isinstance(result, dict):
        result = list(result.items())
    fields.pop("cluster_node_count", None)
    names = records.KeyKind, records.MissingKey, records.Rebalancing
    positions = {it: n for literal in names for n, it in enumerate(get_args(literal))}
    positions |= {"up": 0, "unreachable": 1, "draining": 2}
    found = [] if result is None else leaves(result)
    assert [positions.get(it, it) for it in found] == leaves(fields)
    for end in range(len(body)):
        with pytest.raises(ServerError, match="INVALID_FRAME"):
            call_admin(call, body[:end], [])


@each("Enqueue")
def test_enqueue(vector):
    def message(queue, payload, headers, delay_ms, **rest):
        payload, delay = bytes.fromhex(payload), seconds(delay_ms)
        return fila.Message(queue, payload, headers=dict(headers), delay=delay, **rest)

    messages = [message(**it) for it in vector["fields"]["messages"]]
    assert wire.array(wire.u32, encode_message, messages) == body_of(vector)


@each("EnqueueResult", "AckResult", "NackResult", "ExtendLeaseResult")
def test_batch_results(vector):
    hints = []
    router = SimpleNamespace(**vars(ROUTER) | {"learn": lambda *hint: hints.append(hint)})
    leases, fields, body = Leases(router), vector["fields"], body_of(vector)
    batcher = {
        "EnqueueResult": fila.AsyncProducer(router, "", "", None)._batcher,
        "AckResult": leases.acks,
        "NackResult": leases.nacks,
        "ExtendLeaseResult": leases.extensions,
    }[vector["opcode"]]
    count = len(fields["results"])
    for (code, value), expected in zip(
        batcher._decode(Reader(body), count), fields["results"], strict=True
    ):
        name, *rest = leaves(expected)
        assert error_name(code) == name.lower()
        if isinstance(value, fila.Receipt):
            value = value.id.hex, value.duplicate
        assert leaves(value) == (rest or [0])
    assert hints == [(it["queue"], it["leader_addr"]) for it in fields.get("route_hints", [])]
    for data, expected_count in [(body[:end], count) for end in range(len(body))] + [(body, 9)]:
        with pytest.raises(ServerError, match="INVALID_FRAME"):
            batcher._decode(Reader(data), expected_count)


@each("Delivery")
def test_deliveries(vector):
    def decode(body):
        reader = Reader(body)
        return [Envelope(reader) for _ in range(reader.u32())]

    body = body_of(vector)
    for it, expected in zip(decode(body), vector["fields"]["messages"], strict=True):
        content = it.id.hex, it.queue, list(it.headers.items()), it.payload.hex(), it.fairness_key
        counts = it.weight, it.attempt, it.redrives
        times = it.enqueued_at, it.leased_at, it.lease_expires_at
        assert leaves([content, counts, times]) == leaves(expected)
    for end in range(len(body)):
        with pytest.raises(ProtocolError):
            decode(body[:end])


@each("Ack", "Nack", "ExtendLease")
def test_settlements(vector):
    sent = []

    async def submit(item, future, *_):
        sent.append(item[1])
        future.set_result(0)

    async def settle(queue, message_id, error=None, retry_after_ms=None, extend_by_ms=None):
        batcher = SimpleNamespace(submit=submit)
        leases = SimpleNamespace(
            acks=batcher, nacks=batcher, extensions=batcher, table=LeaseTable()
        )
        leases.router = SimpleNamespace(resumable=False)
        data = bytes.fromhex(message_id) + wire.string(queue) + bytes(36) + wire.u64(600_000)
        delivery = fila.AsyncDelivery(Reader(data), leases, Owner(leases.table), lambda _: None)
        if extend_by_ms:
            await delivery.extend(seconds(extend_by_ms))
        elif error is None:
            await delivery.ack()
        else:
            await delivery.nack(error, retry_after=seconds(retry_after_ms))

    for item in vector["fields"]["items"]:
        asyncio.run(settle(**item))
    assert wire.array(wire.u32, bytes, sent) == body_of(vector)


@each("Consume")
def test_throttles(vector):
    def throttle(name, limits, key, when_key_missing):
        return fila.Throttle(
            name,
            [fila.Limit(it["max_deliveries"], seconds(it["window_ms"])) for it in limits],
            [Key(get_args(records.KeyKind)[it["kind"]], it["name"]) for it in key],
            get_args(records.MissingKey)[when_key_missing],
        )

    queue, credit, throttles = vector["fields"].values()
    encoded = wire.array(wire.u16, records.encode_throttle, [throttle(**it) for it in throttles])
    assert wire.string(queue) + wire.u32(credit) + encoded == body_of(vector)


@each("Error")
def test_errors(vector):
    async def test(session):
        reply = session._expect(vector["request_id"])
        session.on_data(bytes.fromhex(vector["frame"]))
        return reply.exception()

    error, fields = with_session(test), vector["fields"]
    assert error_name(error.code) == fields["error_code"].lower()
    assert fields["message"] in str(error)
    assert error.metadata == dict(fields["metadata"])


def test_handshake_and_ping():
    async def test(session):
        handshake = asyncio.create_task(session.handshake(None))
        await asyncio.sleep(0)
        session.on_data(bytes.fromhex(NAMED["handshake accepted"]["frame"]))
        await handshake
        session.on_data(bytes.fromhex(NAMED["server ping"]["frame"]))
        return session

    session = with_session(test, name="")
    assert session.max_frame == 16 << 20
    capabilities = "80000001"  # The vector lacks TANDA_RESUME.
    sent = NAMED["handshake without a key"]["frame"][:-8] + capabilities
    sent += NAMED["pong to the server"]["frame"]
    assert session.link.output.hex() == sent


def test_malformed_replies_are_refused():
    malformed = vectors("fila", "malformed")
    replies = [it for it in malformed if it["opcode"] in ("Error", "EnqueueResult")]
    assert len(replies) == 3  # The others are requests, which a client never decodes.
    batcher = Batcher(ROUTER, Op.ENQUEUE, "16sB", fila.Receipt)

    async def feed(session):
        session.on_data(fila_frame(Op.ERROR, 1, body))

    for vector in replies:
        body = bytes.fromhex(vector["body"])
        with pytest.raises(TandaError):
            if vector["opcode"] == "Error":
                with_session(feed)
            else:
                batcher._decode(Reader(body), int.from_bytes(body[:4]))


@pytest.mark.parametrize(
    "vector",
    [it for it in vectors("fila", "malformed") if it["opcode"] == "DeleteQueue"],
    ids=by_name,
)
def test_invalid_utf8_is_refused(vector):
    with pytest.raises(ProtocolError, match="UTF-8"):
        Reader(bytes.fromhex(vector["body"])).string()


@pytest.mark.parametrize(
    "data",
    [
        b"\xff\xff\xff\xff",
        b"\0\0\0\x02ab",
        fila_frame(0x14, 1, bytes(40_000), flags=1) * 2,
        fila_frame(0x14, 1, flags=1) + fila_frame(0x11, 1),
        b"".join(fila_frame(0x14, n, flags=1) for n in range(2000)),
    ],
    ids=["oversized", "short", "oversized body", "changed opcode", "too many bodies"],
)
def test_broken_framing_is_refused(data):
    async def test(session):
        session.on_data(data)

    with pytest.raises(ProtocolError):
        with_session(test)


@pytest.mark.parametrize(
    "fields",
    [
        {"weight": -1},
        {"weight": 2**32},
        {"ttl": -1},
        {"delay": float("nan")},
        {"fairness_key": "x" * 65536},
    ],
    ids=lambda it: next(iter(it)),
)
def test_values_outside_the_protocol_are_refused(fields):
    with pytest.raises(InvalidArgumentError):
        encode_message(fila.Message("jobs", b"", **fields))


def test_an_unknown_choice_is_refused():
    with pytest.raises(InvalidArgumentError, match="backoff is 'linear'; use one of"):
        call_admin(lambda it: it.create_queue("jobs", backoff="linear"), b"", [])
