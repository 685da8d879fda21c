"""Deep or wide headers and arguments neither stop the broker nor multiply their size in memory."""

import re
import resource
import struct
import sys
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from string import ascii_letters

import msgpack
import pika
import pytest

from client import COMMAND, TIMEOUT_S, Client, Failure, FamilyClient
from clients import Clients
from fire import OPS

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")

MIB = 1 << 20
GET = {"count": 10, "ackmode": "ack_requeue_false", "encoding": "auto"}
# In MessagePack, each is just under 1 MiB, the limit of FireMQ's headers.
WIDE_HEADERS = {
    "maps": {"a": [{"": None}] * 349_000},
    "numbers": {"a": [0] * 1_048_000},
    "names": {"".join(it): 0 for it in product(ascii_letters + "0123456", repeat=3)},
}


@pytest.fixture
def clients(start_broker):
    """Each test has its own broker, because the allocator would reuse another test's memory."""
    with Clients(start_broker("--shards=1", "--amaquet-native=127.0.0.1:0")) as connected:
        connected.create("q", {"max-attempts": 1})
        yield connected


@contextmanager
def memory_for(clients, size, factor=10):
    """The broker's peak memory may grow by `factor` times `size`, and by what the allocator adds."""
    pid = clients.broker.process.pid

    def status(name):
        return int(re.search(rf"{name}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) << 10

    resource.prlimit(pid, resource.RLIMIT_DATA, (status("VmData") + 2048 * MIB,) * 2)
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    before = status("VmHWM")
    yield
    assert (status("VmHWM") - before) // MIB <= factor * size // MIB + 16


def publish(clients, headers):
    clients.fire.publish("", "q", b"", headers=headers, persistent=True)
    assert not clients.fire.confirmed()


@pytest.mark.parametrize("shape", WIDE_HEADERS)
def test_http_shows_wide_headers(clients, shape):
    headers = WIDE_HEADERS[shape]
    publish(clients, headers)
    with memory_for(clients, MIB):
        (peeked,) = clients.http("GET", "tanda/queues/q/messages")["messages"]
    with memory_for(clients, MIB):
        single = clients.http("GET", f"tanda/queues/q/messages/{peeked['id']}")["message"]
    with memory_for(clients, MIB):
        (got,) = clients.http("POST", "queues/%2F/q/get", GET)
    # pytest would take minutes to show a difference.
    is_unchanged = peeked["headers"] == single["headers"] == got["properties"]["headers"] == headers
    assert is_unchanged


def test_http_shows_wide_amqp_tables(clients):
    headers = {"a": [{"": None}] * 18_000}
    address = pika.ConnectionParameters("127.0.0.1", clients.broker.ports["amqp"])
    clients.amqp = clients.enter_context(pika.BlockingConnection(address)).channel()
    for _ in range(8):
        clients.publish("q", b"", headers=headers)
    clients.wait_for_depth("q", 8)
    with memory_for(clients, MIB):
        got = clients.http("POST", "queues/%2F/q/get", GET)
    assert [it["properties"]["headers"] == headers for it in got] == [True] * 8


def test_many_headers_reach_other_protocols_and_dead_letters(clients):
    publish(clients, WIDE_HEADERS["names"])
    with memory_for(clients, MIB):
        assert len(clients.fail("q")["headers"]) > 65_000
        with clients.fila.consumer.subscribe("q.dlq") as subscription:
            assert len(subscription.receive(TIMEOUT_S).headers) > 65_000


@pytest.mark.parametrize(
    ("op", "field", "wide_error"),
    [
        ("publish", "headers", "1048576"),
        ("declare_queue", "args", "131072"),
        ("hello", "caps", "65536"),
    ],
)
def test_firemq_refuses_deep_and_wide_fields(clients, op, field, wide_error):
    def refusal(value):
        start = msgpack.packb({"name": "n", field: None})[:-1]
        header = start + (value if field == "caps" else b"\x81\xa1a" + value)
        with memory_for(clients, len(header)):
            clients.fire.transport.send(struct.pack(">BI", OPS[op], len(header)) + header)
            return clients.fire.receive().header["msg"]

    count = 16 * MIB - 100
    assert re.search("64 nested|where str belongs", refusal(b"\x91" * 500_000 + b"\xa0"))
    assert wide_error in refusal(struct.pack(">BI", 0xDD, count) + b"\xa0" * count)


def repeated(item, count):
    return ",".join([item] * count)


def test_amaquet_accepts_many_small_headers(clients):
    message = '{"payload":0,"headers":{' + repeated('"":""', 513) + "}}"
    request = f'{{"command":"queue.push","queue":"q","messages":[{repeated(message, 3_000)}]}}'
    client = clients.enter_context(FamilyClient(clients.broker.ports["amaquet"]))
    # The list of headers alone takes eight times the request, and with spare capacity 16 times.
    with memory_for(clients, len(request), factor=13):
        assert len(client.result(client.send(COMMAND, request.encode()))["messages"]) == 3_000


@pytest.mark.parametrize(
    ("listener", "template", "wide_error"),
    [
        ("amaquet", '{"command":"value.set","key":"k","value":%s}', None),
        ("amaquet", '{"command":"list.push","key":"k","values":%s}', "100000 items"),
        ("amaquet-native", '{"command":"SET","args":{"key":"k","type":"json","value":%s}}', None),
        ("amaquet-native", '{"command":"BATCH","args":{"requests":%s}}', "1024 items"),
    ],
)
def test_amaquet_reads_deep_and_wide_values(clients, listener, template, wide_error):
    def call(value):
        request = (template % value).encode()
        with memory_for(clients, len(request)):
            try:
                client.result(client.send(COMMAND, request))
            except Failure as failure:
                return failure.message
        return None

    connect = FamilyClient if listener == "amaquet" else Client
    with connect(clients.broker.ports[listener]) as client:
        assert "120 nested" in call("[" * 500_000 + "]" * 500_000)
        error = call("[" + repeated('{"":0}', 1_000_000) + "]")
    assert wide_error in error if wide_error else error is None
