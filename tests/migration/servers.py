"""Tanda and RabbitMQ on loopback ports that stay the same across restarts."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Self

import pika
import requests
from pika.adapters.blocking_connection import BlockingChannel

from broker import BINARY, ENVIRONMENT
from cluster import unused_ports

# The directory of rabbitmq-server. Without it, the source is another Tanda.
RABBITMQ = os.environ.get("RABBITMQ")
TIMEOUT_S = 900 if RABBITMQ else 90
PORTS = unused_ports()
ALL = {"configure": ".*", "write": ".*", "read": ".*"}


def until(condition: Callable[[], Any], what: str) -> Any:
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)
    return result


class Server:
    """Runs within a `with` block."""

    command: list[str]
    environment = ENVIRONMENT

    def __init__(self, directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        self.directory = directory
        self.amqp_port, self.http_port = next(PORTS), next(PORTS)
        self.url = f"http://guest:guest@127.0.0.1:{self.http_port}"
        self.amqp_url = f"amqp://guest:guest@127.0.0.1:{self.amqp_port}"

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
        shutil.rmtree(self.directory / "data", ignore_errors=True)

    def start(self) -> None:
        with (self.directory / "log").open("a") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.directory, env=self.environment, stdout=log, stderr=log
            )
        until(self.is_ready, "the broker is ready")

    def is_ready(self) -> bool:
        assert self.process.poll() is None, (self.directory / "log").read_text()
        try:
            with self.channel("%2F"):
                return self.request("GET", "overview").ok
        except requests.ConnectionError, pika.exceptions.AMQPError:
            return False

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def request(self, method: str, path: str, **options: Any) -> requests.Response:
        with requests.Session() as session:
            session.trust_env = False
            return session.request(method, f"{self.url}/api/{path}", timeout=TIMEOUT_S, **options)

    def api(self, method: str, path: str, body: Any = None) -> Any:
        response = self.request(method, path, json=body)
        assert response.ok, f"{method} {path}: {response.text}"
        return response.json() if response.content else None

    def compatibility(self) -> str:
        """The value with which Tanda behaves like this server."""
        overview = self.api("GET", "overview")
        is_3 = overview["rabbitmq_version"].startswith("3.")
        return overview.get("compatibility", "rabbitmq-3.12" if is_3 else "rabbitmq-4.1")

    def add_vhost(self, name: str) -> None:
        self.api("PUT", f"vhosts/{name}", {})
        self.api("PUT", f"permissions/{name}/guest", ALL)

    @contextmanager
    def channel(self, vhost: str) -> Iterator[BlockingChannel]:
        parameters = pika.URLParameters(f"{self.amqp_url}/{vhost}?heartbeat=0")
        with pika.BlockingConnection(parameters) as connection:
            yield connection.channel()


class Tanda(Server):
    def __init__(self, directory: Path, *flags: str) -> None:
        super().__init__(directory)
        self.command = [
            *(str(BINARY), "serve", "--data-dir=data", *flags),
            *(f"--amqp=127.0.0.1:{self.amqp_port}", f"--http=127.0.0.1:{self.http_port}"),
            *(f"--no-{it}{tls}" for it in ("fila", "firemq", "amaquet") for tls in ("", "-tls")),
        ]

    def depth(self, vhost: str, queue: str) -> int:
        """0 for a missing queue."""
        return self.request("GET", f"queues/{vhost}/{queue}").json().get("messages", 0)


class RabbitMQ(Server):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        (directory / "plugins").write_text("[rabbitmq_management, rabbitmq_shovel].")
        (directory / "server.conf").write_text(
            f"listeners.tcp.1 = 127.0.0.1:{self.amqp_port}\n"
            f"management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {self.http_port}\n"
        )
        self.command = ["rabbitmq-server"]
        self.environment = ENVIRONMENT | {
            "PATH": f"{RABBITMQ}:{os.environ['PATH']}",
            "HOME": str(directory),
            # The script then replaces itself with the server.
            "RUNNING_UNDER_SYSTEMD": "true",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(next(PORTS)),
            "RABBITMQ_NODENAME": "source@localhost",
            "RABBITMQ_DIST_PORT": str(next(PORTS)),
            "RABBITMQ_CONFIG_FILE": str(directory / "server.conf"),
            "RABBITMQ_CONF_ENV_FILE": str(directory / "none"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(directory / "plugins"),
            "RABBITMQ_MNESIA_BASE": str(directory / "data"),
            "RABBITMQ_LOG_BASE": str(directory),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": (
                "+Bd -kernel inet_dist_use_interface {127,0,0,1}"
            ),
        }

    def __enter__(self) -> Self:
        # A port mapper that RabbitMQ started would outlive it.
        self.epmd = subprocess.Popen(["epmd"], env=self.environment)
        return super().__enter__()

    def __exit__(self, *_: object) -> None:
        self.epmd.kill()
        self.epmd.wait()
        super().__exit__()
