"""Chunked uploads and ranged reads."""

import base64
import re
from dataclasses import dataclass

import pytest

from checks import HOUR_MS, A, between, elapse, fails, having, until
from client import Client, Failure, Key, Value

MIB = 1024 * 1024


def encode(data):
    return base64.b64encode(data).decode()


@dataclass
class Upload:
    client: Client
    id: str

    def chunk(self, offset, data):
        return self.client.call("BLOB_CHUNK", upload_id=self.id, offset=offset, data=encode(data))

    def commit(self):
        return self.client.call("BLOB_COMMIT", upload_id=self.id)

    def abort(self):
        return self.client.call("BLOB_ABORT", upload_id=self.id)


@pytest.fixture
def key(client, name):
    return Key(client, name)


def begin(key, total_size, **options):
    return Upload(key.client, key.call("BLOB_BEGIN", total_size=total_size, **options)["upload_id"])


def filled(key, **options):
    upload = begin(key, 3, **options)
    upload.chunk(0, b"abc")
    return upload


def test_begin(key):
    reply = key.call("BLOB_BEGIN", total_size=3)
    assert re.fullmatch("[0-9a-f]{32}", reply.pop("upload_id"))
    idle_ms = between(570_000, 600_000)
    assert reply == {"total_size": 3, "expires_in_ms": idle_ms, "connection_scoped": False}


def test_chunks_arrive_in_any_order_and_on_any_connection(key, connect):
    upload = begin(key, 6)
    assert upload.chunk(4, b"\xfe\xff") == {"received": 2, "total_size": 6}
    assert Upload(connect(), upload.id).chunk(0, b"ab") == {"received": 4, "total_size": 6}
    with fails("ERROR"):
        upload.commit()
    assert upload.chunk(2, b"cd") == {"received": 6, "total_size": 6}
    assert key.call("EXISTS") is False
    assert upload.commit() is True
    assert key.call("GET") == having(type="binary_string", value=encode(b"abcd\xfe\xff"))
    with fails("NOT_FOUND"):
        upload.commit()


@pytest.mark.parametrize(
    ("offset", "data"),
    [(0, b""), (2, b"cd"), (1, b"bc"), (3, b"de"), (0, b"abcdef"), (5, b"fg"), (-1, b"a")]
    + [(6, b"g"), (2**63 - 1, b"g")],
)
def test_an_empty_overlapping_or_out_of_range_chunk_is_an_error(key, offset, data):
    upload = begin(key, 6)
    upload.chunk(2, b"cd")
    with fails("ERROR"):
        upload.chunk(offset, data)
    assert upload.chunk(0, b"ab")["received"] == 4


def test_an_upload_id_is_in_use_until_abort(key, name):
    upload = begin(key, 3, upload_id=name)
    assert upload.id == name
    with fails("EXISTS"):
        begin(key, 3, upload_id=name)
    assert upload.abort() is True
    assert upload.abort() is False
    with fails("NOT_FOUND"):
        upload.chunk(0, b"a")
    with fails("NOT_FOUND"):
        upload.commit()
    assert begin(key, 3, upload_id=name).id == name


def test_only_one_of_two_commits_succeeds(client, key):
    upload = filled(key)
    outcomes = set()
    for request_id in [client.start("BLOB_COMMIT", upload_id=upload.id) for _ in range(2)]:
        try:
            outcomes.add(client.result(request_id))
        except Failure as failure:
            outcomes.add(failure.code)
    assert outcomes in ({True, "CONFLICT"}, {True, "NOT_FOUND"})


def test_commit_checks_nx_and_xx_and_a_failure_keeps_the_upload(client, key):
    if_absent, if_present = filled(key, nx=True), filled(key, xx=True)
    with fails("NOT_FOUND"):
        if_present.commit()
    client.create(key.name, "list")
    with fails("EXISTS"):
        if_absent.commit()
    assert if_present.commit() is True
    client.call("DEL", keys=[key.name])
    assert if_absent.commit() is True
    assert key.value() == encode(b"abc")


def test_the_ttl_counts_from_begin(client, key):
    upload = filled(key, ttl_ms=HOUR_MS)
    elapse(client, 100)
    upload.commit()
    assert key.call("TTL") == between(HOUR_MS // 2, HOUR_MS - 90)


def test_a_scoped_upload_belongs_to_its_connection(key, connect):
    owner = connect()
    reply = key.through(owner).call("BLOB_BEGIN", total_size=3, connection_scoped=True)
    assert reply["connection_scoped"] is True
    unscoped = filled(key.through(owner))
    Upload(owner, reply["upload_id"]).chunk(0, b"ab")
    foreign = Upload(key.client, reply["upload_id"])
    for attempt in (lambda: foreign.chunk(2, b"c"), foreign.commit, foreign.abort):
        with fails("ERROR"):
            attempt()
    owner.close()

    def is_gone():
        with pytest.raises(Failure) as caught:
            foreign.commit()
        return caught.value.code == "NOT_FOUND"

    until(is_gone, "the upload ends with its connection")
    assert Upload(key.client, unscoped.id).commit() is True


def test_an_upload_needs_the_permission_to_write_its_key(broker, connect, key):
    stranger = connect(broker.create_api_key("produce:other", "consume:*")["key"])
    with fails("FORBIDDEN"):
        begin(key.through(stranger), 3)
    upload = begin(key, 3)
    foreign = Upload(stranger, upload.id)
    with fails("FORBIDDEN", "NOT_FOUND"):
        foreign.chunk(0, b"bad")
    upload.chunk(0, b"abc")
    with fails("FORBIDDEN", "NOT_FOUND"):
        foreign.commit()
    assert upload.commit() is True


def test_a_blob_has_at_most_128_mib(key):
    assert begin(key, 128 * MIB).abort() is True
    for size in (128 * MIB + 1, -1):
        with fails("ERROR", naming="total_size"):
            begin(key, size)


@pytest.mark.parametrize(
    ("args", "data"),
    [
        ({}, b"abcdef"),
        ({"offset": 1, "length": 2}, b"bc"),
        ({"offset": 4, "length": 9}, b"ef"),
        ({"offset": 6}, b""),
    ],
)
def test_read(client, name, args, data):
    key = client.set(name, Value("binary_string", encode(b"abcdef")))
    assert key.call("BLOB_READ", **args) == {
        "key": name,
        "version": key.version(),
        "offset": args.get("offset", 0),
        "size": 6,
        "data": encode(data),
    }


def test_read_errors(client, new, name):
    with fails("ERROR", naming="offset"):
        new("binary_string", value=encode(b"abc")).call("BLOB_READ", offset=4)
    for key in (client.set(name, A), new("list"), new("pubsub")):
        with fails("WRONG_TYPE"):
            key.call("BLOB_READ")


def test_get_refers_to_blob_read_above_32_mib(client, key):
    upload = begin(key, 32 * MIB + 1)
    for number in range(32):
        upload.chunk(number * MIB, bytes([number]) * MIB)
    upload.chunk(32 * MIB, b"!")
    upload.commit()
    assert key.value() == {"chunked": True, "size": 32 * MIB + 1, "read_command": "BLOB_READ"}
    assert base64.b64decode(key.call("BLOB_READ", offset=1)["data"]) == bytes(MIB - 1) + b"\x01"
    assert key.call("BLOB_READ", offset=32 * MIB - 1)["data"] == encode(b"\x1f!")
    assert client.call("DEL", keys=[key.name]) == 1
