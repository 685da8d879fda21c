"""Fila's opcodes, error codes and encoding primitives."""

import enum
import functools
import struct
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, cast, get_args, get_origin, get_type_hints

from .._arguments import Duration, invalid, to_millis
from .._errors import InvalidArgumentError, LeaseLostError, ProtocolError, ServerError

HEADER = struct.Struct(">BBI")
CONTINUATION = 1
_FRAME_HEAD = struct.Struct(">IBBI")
_EPOCH = datetime.fromtimestamp(0, UTC)
_LAST_MS = 253_402_300_799_000  # The end of the year 9999, where `datetime` ends.


class Op(enum.IntEnum):
    HANDSHAKE = 0x01
    PING = 0x03
    PONG = 0x04
    DISCONNECT = 0x05
    ENQUEUE = 0x10
    CONSUME = 0x12
    DELIVERY = 0x14
    CREDIT = 0x15
    CANCEL_CONSUME = 0x16
    ACK = 0x17
    NACK = 0x19
    EXTEND_LEASE = 0x1B
    GET_CLUSTER_STATUS = 0xD5
    SET_REBALANCING = 0xD7
    MOVE_QUEUE_LEADER = 0xD9
    DRAIN_NODE = 0xDB
    GET_ROUTES = 0xDD
    UPDATE_QUEUE = 0xDF
    GET_THROTTLE_BUCKET = 0xE1
    GET_THROTTLE_STATS = 0xE3
    GET_ACL = 0xE5
    SET_ACL = 0xE7
    LIST_API_KEYS = 0xE9
    REVOKE_API_KEY = 0xEB
    CREATE_API_KEY = 0xED
    REDRIVE = 0xEF
    LIST_CONFIG = 0xF1
    GET_CONFIG = 0xF3
    SET_CONFIG = 0xF5
    LIST_QUEUES = 0xF7
    GET_STATS = 0xF9
    DELETE_QUEUE = 0xFB
    CREATE_QUEUE = 0xFD
    ERROR = 0xFE

    @functools.cached_property
    def reply(self) -> int:
        """The opcode of a request's reply. Administrative opcodes count downwards."""
        return self + 1 if self < Op.GET_CLUSTER_STATUS else self - 1


class ErrorCode(enum.IntEnum):
    """The values of `ServerError.code`. A newer broker may send other numbers."""

    QUEUE_NOT_FOUND = 0x01
    MESSAGE_NOT_FOUND = 0x02
    QUEUE_ALREADY_EXISTS = 0x03
    LUA_COMPILATION_ERROR = 0x04
    STORAGE_ERROR = 0x05
    NOT_A_DLQ = 0x06
    PARENT_QUEUE_NOT_FOUND = 0x07
    INVALID_CONFIG_VALUE = 0x08
    CHANNEL_FULL = 0x09
    UNAUTHORIZED = 0x0A
    FORBIDDEN = 0x0B
    NOT_LEADER = 0x0C
    UNSUPPORTED_VERSION = 0x0D
    INVALID_FRAME = 0x0E
    API_KEY_NOT_FOUND = 0x0F
    NODE_NOT_READY = 0x10
    CREDIT_EXHAUSTED = 0x11
    THROTTLE_CONFLICT = 0x12
    SCRIPT_ERROR = 0x13
    SCRIPT_TIMEOUT = 0x14
    ORDERING_KEY_MISSING = 0x15
    RESERVED_QUEUE_NAME = 0x16
    INVALID_THROTTLE = 0x17
    THROTTLE_NOT_FOUND = 0x18
    AUTH_STATE_STALE = 0x19
    IMMUTABLE_SETTING = 0x1A
    NODE_NOT_FOUND = 0x1B
    INTERNAL_ERROR = 0xFF


FAILOVER = frozenset({ErrorCode.NOT_LEADER, ErrorCode.NODE_NOT_READY, ErrorCode.AUTH_STATE_STALE})
_RETRYABLE = FAILOVER | {ErrorCode.CHANNEL_FULL, ErrorCode.SCRIPT_TIMEOUT, ErrorCode.STORAGE_ERROR}


def server_error(code: int, detail: str, metadata: Mapping[str, str] | None = None) -> ServerError:
    try:
        code = ErrorCode(code)
        name = code.name
    except ValueError:
        name = f"error {code:#04x}"
    if code == ErrorCode.QUEUE_NOT_FOUND:
        detail += "; check the queue's name, or create the queue with Management.ensure_queue"
    return (LeaseLostError if code == ErrorCode.MESSAGE_NOT_FOUND else ServerError)(
        f"{name}: {detail}",
        code,
        metadata,
        retryable=code in _RETRYABLE,
        outcome_unknown=(metadata or {}).get("outcome") == "unknown",
    )


def invalid_reply(reason: object) -> ServerError:
    """Return the error of a request whose reply is unreadable."""
    return server_error(ErrorCode.INVALID_FRAME, str(reason))._copy(outcome_unknown=True)


def frames(op: int, request_id: int, body: bytes, max_frame: int) -> list[bytes]:
    """Split a body into continuation frames."""
    start, room, result = 0, max_frame - HEADER.size, []
    while True:
        chunk = body[start : (start := start + room)]
        more = start < len(body)
        result.append(_FRAME_HEAD.pack(HEADER.size + len(chunk), op, more, request_id) + chunk)
        if not more:
            return result


def _unsigned(size: int, value: int, name: str = "a number") -> bytes:
    """Here and below, `name` says in an error which of the application's values is meant."""
    try:
        return value.to_bytes(size)
    except OverflowError, AttributeError:
        raise invalid(name, value, f"use an integer of 0 to {256**size - 1}") from None


u8 = functools.partial(_unsigned, 1)
u16 = functools.partial(_unsigned, 2)
u32 = functools.partial(_unsigned, 4)
u64 = functools.partial(_unsigned, 8)


def millis(name: str, value: Duration) -> bytes:
    return u64(to_millis(name, value))


def optional_millis(name: str, value: Duration | None) -> bytes:
    return optional(u64, None if value is None else to_millis(name, value))


def string(value: str, name: str = "a string") -> bytes:
    try:
        data = value.encode()
    except AttributeError:
        raise invalid(name, value, "use a string") from None
    except UnicodeEncodeError as error:
        text = f"{name} has a surrogate at index {error.start}; use valid Unicode"
        raise InvalidArgumentError(text) from None
    if len(data) > 0xFFFF:
        raise _too_long(name, len(data), "bytes", 0xFFFF)
    return len(data).to_bytes(2) + data


def blob(value: bytes | str, name: str = "a value") -> bytes:
    data = value.encode() if isinstance(value, str) else value
    if len(data) > 0xFFFF_FFFF:
        raise _too_long(name, len(data), "bytes", 0xFFFF_FFFF)
    return len(data).to_bytes(4) + data


def _too_long(name: str, size: int, unit: str, limit: int) -> InvalidArgumentError:
    return InvalidArgumentError(f"{name} has {size} {unit}, and the limit is {limit}; use fewer")


type Value = bytes | str
"""A result or a progress as JSON, or a text that says why there is no result."""


def value(content: Value | None) -> bytes:
    if content is None:
        return b"\0"
    return (b"\2" if isinstance(content, str) else b"\1") + blob(content)


def optional[T](encode: Callable[[T, str], bytes], value: T | None, name: str = "a value") -> bytes:
    return b"\0" if value is None else b"\1" + encode(value, name)


def array[T](
    count: Callable[[int], bytes],
    encode: Callable[[T], bytes],
    items: Collection[T],
    name: str = "a list",
) -> bytes:
    if len(items) > (limit := 256 ** len(count(0)) - 1):
        raise _too_long(name, len(items), "items", limit)
    return count(len(items)) + b"".join(map(encode, items))


def string_map(headers: Mapping[str, str]) -> bytes:
    if len(headers) > 0xFFFF:
        raise _too_long("the message", len(headers), "headers", 0xFFFF)
    parts = [len(headers).to_bytes(2)]
    for name, value in headers.items():
        parts += string(name, "a header's name"), string(value, f"the header '{name}'")
    return b"".join(parts)


def choice(literal: object, value: str | None, name: str, first: int = 0) -> bytes:
    """Encode a member of a `Literal` type by its position, and None as 0."""
    names = get_args(literal)
    if value is not None and value not in names:
        raise invalid(name, value, f"use one of {names}")
    return u8(0 if value is None else first + names.index(value))


def timestamp(unix_ms: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=min(unix_ms, _LAST_MS))


class Reader:
    """Decodes a body. Trailing bytes are allowed, because a newer broker may append fields."""

    __slots__ = ("_data", "_offset")

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._offset = 0

    def take(self, size: int) -> bytes:
        start = self._offset
        end = start + size
        if end > len(self._data):
            raise ProtocolError(
                f"a body of {len(self._data)} bytes lacks {size} bytes at offset {start}"
            )
        self._offset = end
        return self._data[start:end]

    def unpack(self, layout: struct.Struct) -> tuple[Any, ...]:
        return layout.unpack(self.take(layout.size))

    def u8(self) -> int:
        return self.take(1)[0]

    def u16(self) -> int:
        return int.from_bytes(self.take(2))

    def u32(self) -> int:
        return int.from_bytes(self.take(4))

    def u64(self) -> int:
        return int.from_bytes(self.take(8))

    def i64(self) -> int:
        return int.from_bytes(self.take(8), signed=True)

    def flag(self) -> bool:
        if (value := self.u8()) > 1:
            raise ProtocolError(f"the boolean at offset {self._offset - 1} is {value}")
        return value == 1

    def seconds(self) -> float:
        return self.u64() / 1000

    def time(self) -> datetime | None:
        return timestamp(unix_ms) if (unix_ms := self.u64()) else None

    def string(self) -> str:
        data, start = self._data, self._offset + 2
        end = start + int.from_bytes(data[start - 2 : start])
        if end > len(data):
            self.take(self.u16())  # This raises the error.
        self._offset = end
        try:
            return data[start:end].decode()
        except UnicodeDecodeError:
            raise ProtocolError(f"the string before offset {self._offset} is not UTF-8") from None

    def string_map(self) -> dict[str, str]:
        return {self.string(): self.string() for _ in range(self.u16())}

    def read[T](self, hint: type[T]) -> T:
        """Decode the type `hint`, which is laid out as `_records` describes."""
        value: T = _decoder(cast(Any, hint))(self)
        return value


@functools.cache
def _decoder(hint: Any) -> Callable[[Reader], Any]:
    if metadata := getattr(hint, "__metadata__", None):
        inner, read = hint.__origin__, metadata[0]
        if get_origin(inner) is not Sequence:
            return read  # type: ignore[no-any-return]
        item = _decoder(get_args(inner)[0])
        return lambda reader: [item(reader) for _ in range(read(reader))]
    if get_origin(hint) is Literal:
        names = dict(enumerate(get_args(hint)))
        return lambda reader: names.get(reader.u8(), "unknown")
    if hint in (str, bool):
        return Reader.string if hint is str else Reader.flag
    fields = [_decoder(field) for field in get_type_hints(hint, include_extras=True).values()]
    return lambda reader: hint(*[field(reader) for field in fields])
