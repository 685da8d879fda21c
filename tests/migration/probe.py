"""Prints, as JSON, what the broker in this network namespace admits.

The argument is a directory with `ca.pem` and `client.pem`. Each finding is a list of the address,
the port, the action, and "certificate" if the client has presented one.
"""

import base64
import http.client
import json
import socket
import ssl
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

import pika

ADDRESSES = ["127.0.0.1", "192.0.2.1"]
LOGINS = ["guest:guest", "admin:admin", "app:pw"]
# Every port that a configuration gives to AMQP or HTTP, with whether it has TLS.
AMQP = {5671: True, 5672: False, 5673: False, 5690: False}
HTTP = {8080: False, 15671: True, 15672: False}
FURTHER = {5555: False, 5556: True, 5674: True, 7272: False, 7273: True, 13378: False}
TIMEOUT_S = 60
# AMQP's header makes every protocol answer or close, which shows whether TLS has succeeded.
HEADER = b"AMQP\0\0\x09\x01\r\n\r\n" + bytes(64)

Context = ssl.SSLContext | None


def listening() -> set[int]:
    tables = [Path(f"/proc/net/{it}") for it in ("tcp", "tcp6")]
    rows = [row.split() for it in tables if it.exists() for row in it.read_text().splitlines()]
    return {int(it[1].split(":")[1], 16) for it in rows if it[3] == "0A"}


def connects(host: str, port: int, context: Context) -> bool:
    with socket.create_connection((host, port), TIMEOUT_S) as plain:
        if context:
            with context.wrap_socket(plain) as secure:
                secure.sendall(HEADER)
                try:
                    secure.recv(1)
                except ConnectionResetError:
                    return True
    return True


def speaks_amqp(host: str, port: int) -> bool:
    with socket.create_connection((host, port), TIMEOUT_S) as link:
        link.sendall(HEADER[:8])
        return link.recv(11, socket.MSG_WAITALL)[7:] == b"\0\x0a\0\x0a"


def logs_in(host: str, port: int, context: Context, login: str) -> bool:
    external = pika.credentials.ExternalCredentials()
    parameters = pika.ConnectionParameters(
        host,
        port,
        credentials=pika.PlainCredentials(*login.split(":")) if ":" in login else external,
        ssl_options=context and pika.SSLOptions(context),
        socket_timeout=TIMEOUT_S,
        stack_timeout=TIMEOUT_S,
    )
    with pika.BlockingConnection(parameters):
        return True


def status(host: str, port: int, context: Context, path: str, headers: dict[str, str]) -> int:
    secure = partial(http.client.HTTPSConnection, context=context)
    connect = secure if context else http.client.HTTPConnection
    with closing(connect(host, port, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status


def actions(host: str, port: int, context: Context) -> Iterator[tuple[str, Callable[[], bool]]]:
    def lists_queues(login: str) -> bool:
        header = {"Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}
        return status(host, port, context, "/api/queues", header if login else {}) == 200

    def upgrades() -> bool:
        return status(host, port, context, "/", {"Connection": "upgrade", "Upgrade": "fila"}) == 101

    yield "connect", partial(connects, host, port, context)
    # 5673 is FireMQ's, unless a configuration gives it to AMQP.
    if port in AMQP and (context or succeeds(partial(speaks_amqp, host, port))):
        yield "amqp", partial(connects, host, port, context)
        for login in [*LOGINS, "EXTERNAL"]:
            yield login, partial(logs_in, host, port, context, login)
    if port in HTTP:
        yield "upgrade", upgrades
        for login in [*LOGINS, ""]:
            yield login or "anonymous", partial(lists_queues, login)


def succeeds(action: Callable[[], bool]) -> bool:
    try:
        return action()
    except TimeoutError:
        raise
    except OSError, pika.exceptions.AMQPError, http.client.HTTPException:
        return False


def findings(directory: Path) -> Iterator[tuple[str, int, str, str]]:
    contexts = {}
    for name in ("", "certificate"):
        contexts[name] = ssl.create_default_context(cafile=directory / "ca.pem")
        contexts[name].check_hostname = False
    contexts["certificate"].load_cert_chain(directory / "client.pem")
    for host, port in ((host, port) for host in ADDRESSES for port in listening()):
        has_tls = (AMQP | HTTP | FURTHER).get(port)
        for presented, context in contexts.items() if has_tls else [("", None)]:
            for name, action in actions(host, port, context):
                if succeeds(action):
                    yield host, port, name, presented


if __name__ == "__main__":
    json.dump(list(findings(Path(sys.argv[1]))), sys.stdout)
