"""The FireMQ codec against test-vectors/firemq."""

import msgpack
import pytest
from peer import by_name, vectors

from tanda import InvalidArgumentError, ProtocolError, firemq
from tanda._session import Framer
from tanda.firemq import _wire as wire
from tanda.firemq._endpoint import parse_url

FRAMES = vectors("firemq", "frames")
# Only a broker decodes these fields. A client ignores them, like any field that it does not know.
REQUEST_FIELDS = "multiple", "queue", "auth.pass", "caps"


def value_of(value):
    match value:
        case {"$bin": data}:
            return bytes.fromhex(data)
        case {"$ext": [-1, data]}:
            return msgpack.Timestamp.from_bytes(bytes.fromhex(data))
        case {"$ext": [code, data]}:
            return msgpack.ExtType(code, bytes.fromhex(data))
        case {"$map": pairs}:
            return {value_of(key): value_of(item) for key, item in pairs}
        case dict():
            return {key: value_of(item) for key, item in value.items()}
        case list():
            return [value_of(item) for item in value]
    return value


def decode(data):
    return [wire.decode(frame) for frame in Framer().feed(bytes(data))]


@pytest.mark.parametrize("vector", FRAMES, ids=by_name)
def test_frames(vector):
    header = {key: it for key, it in value_of(vector["header"]).items() if it is not None}
    expected = int(vector["number"], 16), header, bytes.fromhex(vector["payload"])
    data = bytes.fromhex(vector["frame"])
    assert decode(data) == [expected]
    assert decode(wire.encode(*expected)) == [expected]
    for end in range(len(data)):
        assert decode(data[:end]) == []
    for end in range(len(data) - 4 - len(expected[2])):
        with pytest.raises(ProtocolError):
            wire.decode(data[4 : 4 + end])


@pytest.mark.parametrize(
    "vector",
    [
        it
        for it in vectors("firemq", "malformed")
        if it["frame"] and (it.get("field") not in REQUEST_FIELDS or "UTF-8" in it["name"])
        if "64 arrays" not in it["name"]  # The broker's limit; the next test has the client's.
    ],
    ids=by_name,
)
def test_malformed_frames(vector):
    data = bytearray.fromhex(vector["frame"])
    data[4] = wire.Op.DELIVER  # The vectors are requests; a delivery has the same fields.
    with pytest.raises(ProtocolError):
        for _, header, body in decode(data):
            firemq.Delivery(None, header, body)


@pytest.mark.parametrize("value", [b"\x91" * 5000 + b"\xc0", b"\x81\x90\xc0", b"\xd4\xff\0"])
def test_deep_nesting_and_invalid_values_are_refused(value):
    header = b"\x81\xa1x" + value
    with pytest.raises(ProtocolError):
        wire.decode(b"\x33" + len(header).to_bytes(4) + header)


def test_a_value_without_an_encoding_is_refused():
    with pytest.raises(InvalidArgumentError, match="MessagePack"):
        wire.encode(wire.Op.PUBLISH, {"headers": {"when": object()}})


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("fire://h", ("h", 5673, False, None, "/", "guest", "guest")),
        ("fires://a%40b:p%2F@h/x%2Fy", ("h", 5674, True, None, "x/y", "a@b", "p/")),
        ("ws://[::1]?vhost=dev", ("::1", 15672, False, "/fire", "dev", "guest", "guest")),
        ("wss://u:@h:1/other", ("h", 1, True, "/other", "/", "u", "")),
    ],
)
def test_urls(url, expected):
    assert tuple(vars(parse_url(url)).values()) == expected


@pytest.mark.parametrize(
    "url", ["amqp://u:s3cret@h", "fire://u:s3cret", "fire://u:1/s3cret@h", "u:s3cret@h", "fire://"]
)
def test_an_invalid_url_does_not_reveal_its_password(url):
    with pytest.raises(InvalidArgumentError) as refusal:
        firemq.AsyncClient(url)
    assert "s3cret" not in str(refusal.value)
    assert refusal.value.__context__ is None


@pytest.mark.parametrize("value", ["c703ff000000", "d4fb00", "d7ff" + "ff" * 8])
def test_an_unreadable_application_header_stays_encoded(value):
    raw = bytes.fromhex(value)
    header = b"\x82\xa7headers\x82\xa1a" + raw + b"\xa1b\x02\xa3tag\x07"
    _, decoded, _ = wire.decode(b"\x33" + len(header).to_bytes(4) + header)
    assert decoded == {"headers": {"a": raw, "b": 2}, "tag": 7}
