"""FireMQ's frames."""

import enum
import struct
from contextlib import suppress
from datetime import timedelta
from typing import Any

import msgpack

from .._arguments import to_millis
from .._errors import InvalidArgumentError, ProtocolError, ServerError

Header = dict[str, Any]

_HEAD = struct.Struct(">IBI")
_RETRYABLE = {320, 405, 506, 541}
_INTERNAL_ERROR = 541

_UINTS = "rid code seq upto sub tag messages consumers remaining ver heartbeat max_frame"
_FIELD_TYPES = {
    **dict.fromkeys(_UINTS.split(), int),
    **dict.fromkeys(("fatal", "pause", "nack", "empty", "redelivered"), bool),
    **dict.fromkeys(("msg", "name", "exchange", "key"), str),
    **dict.fromkeys(("props", "headers"), dict),
}


class Op(enum.IntEnum):
    HELLO = 0x01
    WELCOME = 0x02
    PING = 0x03
    PONG = 0x04
    CLOSE = 0x05
    OK = 0x06
    ERROR = 0x07
    FLOW = 0x08
    DECLARE_EXCHANGE = 0x10
    DELETE_EXCHANGE = 0x11
    DECLARE_QUEUE = 0x12
    DELETE_QUEUE = 0x13
    PURGE_QUEUE = 0x14
    BIND = 0x15
    UNBIND = 0x16
    PUBLISH = 0x20
    CONFIRM = 0x21
    RETURN = 0x22
    SUBSCRIBE = 0x30
    UNSUBSCRIBE = 0x31
    CREDIT = 0x32
    DELIVER = 0x33
    CANCELLED = 0x34
    ACK = 0x35
    NACK = 0x36
    GET = 0x37
    GET_OK = 0x38


_FROM_BROKER = {
    Op.WELCOME,
    Op.CLOSE,
    Op.OK,
    Op.ERROR,
    Op.FLOW,
    Op.CONFIRM,
    Op.RETURN,
    Op.DELIVER,
    Op.CANCELLED,
    Op.GET_OK,
}


def encode(op: int, header: Header, payload: bytes = b"") -> bytearray:
    """Return a frame with its length prefix."""
    try:
        packed = msgpack.packb(header, datetime=True, default=_pack_other)
    except (TypeError, ValueError, OverflowError) as error:
        raise InvalidArgumentError(f"MessagePack cannot encode a header: {error}") from None
    size = 5 + len(packed) + len(payload)
    if size >= 2**32:
        raise InvalidArgumentError(f"a frame of {size} bytes exceeds the protocol's 4 GiB")
    return bytearray().join((_HEAD.pack(size, op, len(packed)), packed, payload))


def _pack_other(value: object) -> int:
    """Expirations, TTLs and delays are in milliseconds."""
    if isinstance(value, timedelta):
        return to_millis("a duration", value)
    raise TypeError(f"it has no form for the type {type(value).__name__}")


def decode(frame: bytes) -> tuple[int, Header, bytes]:
    """Split a frame without its length prefix into the op, the header and the payload."""
    end = 5 + int.from_bytes(frame[1:5])
    if end > len(frame):
        raise ProtocolError(f"a frame of {len(frame)} bytes is too short for its header")
    try:
        header = _unpack_header(frame[5:end]) if end > 5 else {}
    except (ValueError, TypeError, msgpack.UnpackException) as error:
        raise ProtocolError(f"a header is not valid MessagePack: {type(error).__name__}") from None
    op = frame[0]
    return op, checked(header, _FIELD_TYPES if op in _FROM_BROKER else {}), frame[end:]


def _unpack_header(data: bytes) -> object:
    try:
        return msgpack.unpackb(data, strict_map_key=False)
    except UnicodeDecodeError:
        raise  # The broker accepts only UTF-8 from publishers.
    except ValueError:
        # A publisher controls `headers`. If a value that msgpack refuses, such as a bad timestamp,
        # were an error, the message would end every connection that it is delivered to.
        fields = _split_map(data)
    headers = _split_map(fields.pop("headers", b"\x80"))
    for name, value in headers.items():
        with suppress(ValueError):
            headers[name] = msgpack.unpackb(value, strict_map_key=False)
    return {name: msgpack.unpackb(value) for name, value in fields.items()} | {"headers": headers}


def _split_map(data: bytes) -> dict[str, bytes]:
    """Decode the keys of a map, and leave its values encoded."""
    unpacker = msgpack.Unpacker(max_buffer_size=len(data))
    unpacker.feed(data)
    entries = {}
    for _ in range(unpacker.read_map_header()):
        key, start = unpacker.unpack(), unpacker.tell()
        unpacker.skip()
        entries[key] = data[start : unpacker.tell()]
    if unpacker.tell() != len(data):
        raise ValueError("bytes follow the map")
    return entries


def checked(fields: object, types: dict[str, type]) -> Header:
    """Check the types of the known fields, and drop nil, which stands for the zero value."""
    if not isinstance(fields, dict):
        raise ProtocolError(f"a header is of type {type(fields).__name__}, not a map")
    for name, value in fields.items():
        if type(name) is not str:
            raise ProtocolError(f"a header has a key of type {type(name).__name__}")
        expected = types.get(name)
        if expected is None or value is None:
            continue
        if type(value) is not expected or (isinstance(value, int) and value < 0):
            raise ProtocolError(f"the field {name!r} is not a valid {expected.__name__}")
    return {name: value for name, value in fields.items() if value is not None}


def server_error(header: Header, kind: type[ServerError] = ServerError) -> ServerError:
    code = header.get("code", 0)
    return kind(
        f"{code}: {header.get('msg', 'no reason given')}",
        code,
        retryable=code in _RETRYABLE,
        outcome_unknown=code == _INTERNAL_ERROR,
    )


def check_size(frame: bytearray, max_frame: int) -> None:
    if len(frame) - 4 > max_frame > 0:
        raise InvalidArgumentError(
            f"a frame of {len(frame) - 4} bytes exceeds the broker's limit of {max_frame}"
        )
