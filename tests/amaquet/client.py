"""Clients of both Amaquet dialects. They check the header and envelope of every frame."""

import itertools
import json
import socket
import ssl
import struct
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple, Self

Json = dict[str, Any]

# Shorter than the broker's deadline, so that a wait that never ends is not taken for an ERROR.
TIMEOUT_S = 25
HEADER = struct.Struct(">4sBBHHHQI")
REQUEST, RESPONSE, EVENT = 1, 2, 3
COMMAND, HELLO, AUTH, SUBSCRIBE, UNSUBSCRIBE, CANCEL = range(1, 7)
TYPE_IDS = {
    "binary_string": 1,
    "utf8_string": 2,
    "integer": 3,
    "unsigned_integer": 4,
    "float": 5,
    "decimal": 6,
    "boolean": 7,
    "null": 8,
    "timestamp": 9,
    "duration": 10,
    "uuid": 11,
    "big_integer": 12,
    "big_decimal": 13,
    "symbol": 14,
    "json": 27,
}


class Failure(Exception):
    """An error response."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message


@dataclass(eq=False)
class Value:
    """A nested value. It is sent in the form of a request, and equals the form of a reply."""

    type: str
    value: Any

    def __eq__(self, other: object) -> bool:
        return other == {"type": TYPE_IDS[self.type], "type_name": self.type, "value": self.value}


class Header(NamedTuple):
    magic: bytes = b"AMQT"
    version: int = 1
    kind: int = REQUEST
    flags: int = 0
    opcode: int = COMMAND
    reserved: int = 0
    request_id: int = 0
    length: int = 0


class Connection:
    """Frames and the opcodes other than COMMAND, which the dialects share."""

    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.responses: dict[int, Json] = {}
        self.events: list[tuple[int, Json]] = []
        self.last_header = Header()
        self.last_payload = b""
        self._reader = self.socket.makefile("rb")
        self._ids = itertools.count(1)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._reader.close()
        self.socket.close()

    def send(self, opcode: int, payload: Json | bytes, **fields: Any) -> int:
        """Returns the request ID. `fields` override those of the header."""
        if not isinstance(payload, bytes):
            payload = json.dumps(payload, default=vars).encode()
        header = Header(opcode=opcode, request_id=next(self._ids), length=len(payload))
        header = header._replace(**fields)
        self.socket.sendall(HEADER.pack(*header) + payload)
        return header.request_id

    def result(self, request_id: int) -> Any:
        while request_id not in self.responses:
            self._read_frame()
        response = self.responses.pop(request_id)
        if response["ok"] is True:
            return response["result"]
        assert response["ok"] is False, response
        code, message = response["error"]["code"], response["error"]["message"]
        assert isinstance(code, str) and isinstance(message, str) and message, response
        raise Failure(code, message)

    def request(self, opcode: int, /, **payload: Any) -> Any:
        return self.result(self.send(opcode, payload))

    def subscribe(self, key: str, channel: str, **options: Any) -> int:
        """Returns the request ID that the events carry."""
        request_id = self.send(SUBSCRIBE, {"key": key, "channel": channel, **options})
        self.result(request_id)
        return request_id

    def event(self, subscription: int) -> Json:
        """The next event, which must belong to this subscription."""
        while not self.events:
            self._read_frame()
        request_id, event = self.events.pop(0)
        assert request_id == subscription, event
        return event

    def read_to_end(self) -> bytes:
        try:
            return self._reader.read()
        except ConnectionResetError:
            return b""

    def _read_frame(self) -> None:
        head = self._reader.read(HEADER.size)
        if len(head) < HEADER.size:
            raise ConnectionError("the broker closed the connection")
        header = self.last_header = Header(*HEADER.unpack(head))
        self.last_payload = self._reader.read(header.length)
        assert (header.magic, header.version, header.flags, header.reserved) == (b"AMQT", 1, 0, 0)
        if header.kind == EVENT:
            assert header.opcode == SUBSCRIBE, header
            self.events.append((header.request_id, json.loads(self.last_payload)))
        else:
            assert header.kind == RESPONSE and header.request_id not in self.responses, header
            self.responses[header.request_id] = json.loads(self.last_payload)


class FamilyClient(Connection):
    """The `family.verb` dialect of the `amaquet` listener."""

    def start(self, command: str, /, **args: Any) -> int:
        return self.send(COMMAND, {"command": command, **args})

    def call(self, command: str, /, **args: Any) -> Any:
        return self.result(self.start(command, **args))


class Client(Connection):
    """The published dialect of the `amaquet-native` listener."""

    def start(self, command: str, /, **args: Any) -> int:
        return self.send(COMMAND, {"command": command, "args": args})

    def call(self, command: str, /, **args: Any) -> Any:
        return self.result(self.start(command, **args))

    def pipeline(self, command: str, all_args: Iterable[Json]) -> list[Any]:
        """Runs the commands in no particular order, and within the limit on commands in flight."""
        results: list[Any] = []
        remaining = iter(all_args)
        while started := [self.start(command, **it) for it in itertools.islice(remaining, 100)]:
            results += map(self.result, started)
        return results

    def scan(self, cursor: str = "", **args: Any) -> list[str]:
        """The names on all pages of a SCAN."""
        names = []
        while True:
            page = self.call("SCAN", cursor=cursor, **args)
            names += page["keys"]
            if (cursor := page["cursor"]) == "":
                return names

    def set(self, name: str, value: Value, **write_options: Any) -> Key:
        assert self.call("SET", key=name, **vars(value), **write_options) is True
        return Key(self, name)

    def create(self, name: str, type: str, options: Json | None = None, **write: Any) -> Key:
        assert self.call("CREATE", key=name, type=type, options=options, **write) is True
        return Key(self, name)

    def _read_frame(self) -> None:
        super()._read_frame()
        header = self.last_header
        assert header.kind == EVENT or header.opcode == COMMAND, header


@dataclass
class Key:
    client: Client
    name: str

    def call(self, command: str, /, **args: Any) -> Any:
        return self.client.call(command, key=self.name, **args)

    def start(self, operation: str, /, **args: Any) -> int:
        return self.client.start("OP", key=self.name, operation=operation, args=args)

    def op(self, operation: str, /, **args: Any) -> Any:
        return self.client.result(self.start(operation, **args))

    def repeat(self, count: int, operation: str, /, **args: Any) -> list[Any]:
        request = {"key": self.name, "operation": operation, "args": args}
        return self.client.pipeline("OP", [request] * count)

    def value(self) -> Any:
        return self.call("GET")["value"]

    def version(self) -> int:
        return self.call("GET")["version"]

    def through(self, client: Client) -> Key:
        return Key(client, self.name)
