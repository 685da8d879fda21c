"""A connection of each protocol, with the same methods for its token."""

import socket
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any
from unittest.mock import patch

import pika
import requests
from pika.exceptions import AMQPError

from broker import Broker
from client import AUTH, TIMEOUT_S, Client, Failure, FamilyClient
from fire import Closed, Fire, FireError


class Refused(Exception):
    """Any protocol's error, with its code and text."""


@contextmanager
def translated() -> Iterator[None]:
    try:
        yield
    except (AMQPError, Closed, Failure, FireError) as error:
        raise Refused(repr(error)) from error


def http(broker: Broker, token: str, path: str, method: str = "GET", body: Any = None) -> Any:
    url = f"http://127.0.0.1:{broker.ports['http']}/api/{path}"
    headers = {"Authorization": f"Bearer {token}"}
    response = requests.request(method, url, json=body, headers=headers, timeout=TIMEOUT_S)
    if not response.ok:
        raise Refused(f"{response.status_code} {response.text}")
    return response.json() if response.content else None


def upgrade(connection: socket.socket, protocol: str, token: str) -> None:
    connection.sendall(
        f"GET /api/tanda/upgrade HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\n"
        f"Upgrade: {protocol}\r\nAuthorization: Bearer {token}\r\n\r\n".encode()
    )
    head = b""
    while not head.endswith(b"\r\n\r\n") and (byte := connection.recv(1)):
        head += byte
    if not head.startswith(b"HTTP/1.1 101"):
        raise Refused(head)


class Amqp:
    @translated()
    def __init__(self, broker: Broker, token: str, user: str = "", vhost: str = "/") -> None:
        credentials = pika.PlainCredentials(user, token)
        address = pika.ConnectionParameters("127.0.0.1", broker.ports["amqp"], vhost, credentials)
        self.connection = pika.BlockingConnection(address)
        self.channel = self.connection.channel()

    @translated()
    def renew(self, token: str) -> None:
        self.connection.update_secret(token, "renewal")

    @translated()
    def consume(self, queue: str) -> None:
        self.channel.basic_consume(queue, lambda *_: None)

    @translated()
    def publish(self, exchange: str, key: str) -> None:
        channel = self.connection.channel()
        channel.confirm_delivery()
        channel.basic_publish(exchange, key, b"")


class FireMq:
    @translated()
    def __init__(self, broker: Broker, token: str, scheme: str = "fire") -> None:
        port = broker.ports["firemq" if scheme == "fire" else "http"]
        self.client = Fire(f"{scheme}://:{token}@127.0.0.1:{port}/")

    @translated()
    def renew(self, token: str) -> None:
        self.client.ask("hello", auth={"mech": "plain", "pass": token})

    @translated()
    def consume(self, queue: str) -> None:
        self.client.subscribe(self.client.rid, queue, 1)


class UpgradedFireMq(FireMq):
    def __init__(self, broker: Broker, token: str) -> None:
        connection = socket.create_connection(("127.0.0.1", broker.ports["http"]), TIMEOUT_S)
        upgrade(connection, "firemq", token)
        with patch("socket.create_connection", return_value=connection):
            super().__init__(broker, "ignored")


class Fila:
    HANDSHAKE, PING, CONSUME, ERROR = 0x01, 0x03, 0x12, 0xFE

    def __init__(self, broker: Broker, token: str, listener: str = "fila") -> None:
        self.socket = socket.create_connection(("127.0.0.1", broker.ports[listener]), TIMEOUT_S)
        if listener == "http":
            upgrade(self.socket, "fila", token)
        self.reader, self.request_id = self.socket.makefile("rb"), -1
        self.call(self.HANDSHAKE, b"\0\1\1" + string(token) + bytes(4))

    def renew(self, token: str) -> None:
        self.call(self.PING, string("tanda:token") + string(token))

    def consume(self, queue: str) -> None:
        self.call(self.CONSUME, string(queue) + bytes(6))

    def call(self, opcode: int, body: bytes) -> None:
        self.request_id += 1
        self.socket.sendall(struct.pack(">IBxI", len(body) + 6, opcode, self.request_id) + body)
        while True:
            length, opcode, request_id = struct.unpack(">IBxI", self.reader.read(10))
            body = self.reader.read(length - 6)
            if request_id in (0, self.request_id):
                break
        if opcode == self.ERROR:
            code = {9: "ChannelFull", 10: "Unauthorized", 11: "Forbidden"}.get(body[0])
            raise Refused(f"{code} {body!r}")


def string(text: str) -> bytes:
    return struct.pack(">H", len(text)) + text.encode()


class Amaquet:
    def __init__(self, broker: Broker, token: str, listener: str = "amaquet") -> None:
        dialect = Client if listener == "amaquet-native" else FamilyClient
        self.client = dialect(broker.ports[listener])
        if listener == "http":
            upgrade(self.client.socket, "amaquet", token)
        self.renew("ignored" if listener == "http" else token)

    @translated()
    def renew(self, token: str) -> None:
        self.client.request(AUTH, api_key=token)

    @translated()
    def consume(self, queue: str) -> None:
        if isinstance(self.client, Client):
            self.client.call("GET", key=queue)
        else:
            self.client.call("queue.pop", queue=queue)


class Http:
    def __init__(self, broker: Broker, token: str) -> None:
        self.broker = broker
        self.renew(token)

    def renew(self, token: str) -> None:
        http(self.broker, token, "whoami")
        self.token = token

    def consume(self, queue: str) -> None:
        options = {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}
        http(self.broker, self.token, f"queues/%2F/{queue}/get", "POST", options)


Connection = Amqp | FireMq | Fila | Amaquet | Http
PROTOCOLS: dict[str, Callable[[Broker, str], Connection]] = {
    "amqp": Amqp,
    "firemq": FireMq,
    "firemq websocket": partial(FireMq, scheme="ws"),
    "firemq upgraded": UpgradedFireMq,
    "fila": Fila,
    "fila upgraded": partial(Fila, listener="http"),
    "amaquet": Amaquet,
    "amaquet published": partial(Amaquet, listener="amaquet-native"),
    "amaquet upgraded": partial(Amaquet, listener="http"),
    "http": Http,
}
# The published dialect refuses any AUTH with ERROR.
UNAUTHORIZED = "403|401|Unauthorized|UNAUTHENTICATED|UNAUTHORIZED|ERROR: .*token"
FORBIDDEN = "403|Forbidden|FORBIDDEN"
