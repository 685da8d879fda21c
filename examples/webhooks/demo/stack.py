"""PostgreSQL, the broker and the service's processes, with temporary data."""

import os
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import urllib3

from .postgres import temporary_postgres
from .process import TIMEOUT_S, Process

ROOT = Path(__file__).resolve().parents[1]


class Stack:
    """Starts PostgreSQL, the broker and the API. `cleanup` stops everything in reverse order."""

    def __init__(self, cleanup: ExitStack, first_port: int) -> None:
        self._cleanup = cleanup
        self._tanda = find_broker()
        self._environment = {k: v for k, v in os.environ.items() if not k.startswith("TANDA")}
        self.processes: list[Process] = []
        self.directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory("-webhooks")))

        ports = free_ports(first_port)
        api, http, fila = (f"127.0.0.1:{next(ports)}" for _ in range(3))
        self.api_url, self.broker_url = f"http://{api}", f"http://{http}"
        unused = ["--no-amqp", "--no-firemq", "--no-amaquet"]
        serve = [self._tanda, "serve", f"--http={http}", f"--fila={fila}", *unused]
        self.broker = self._start("broker", serve)
        postgres = temporary_postgres(self.directory / "postgres.log")
        self.database_url = cleanup.enter_context(postgres).url

        self._environment = self._environment | {
            "DATABASE_URL": self.database_url,
            "TANDA_URL": self.broker_url,
            "PYTHONPATH": str(ROOT),
        }
        app = [f"--listen={api}", "--call", "webhooks.api:create_app"]
        self._start("api", [sys.executable, "-m", "waitress", *app]).wait_for_log("Serving on")
        self.broker.wait_for_log("ready in")

    def deploy(self, tenants: str) -> None:
        """Apply the definitions, and run `webhooks.deploy` with this file of tenants."""
        self.tanda("definitions", "apply", str(ROOT / "definitions.json"))
        (self.directory / "tenants.toml").write_text(tenants)
        self._run(sys.executable, "-m", "webhooks.deploy", "tenants.toml")

    def start(self, module: str) -> Process:
        """Start a `relay` or a `worker`."""
        name = f"{module}-{len(self.processes)}"
        return self._start(name, [sys.executable, "-m", f"webhooks.{module}"])

    def tanda(self, *arguments: str) -> None:
        self._run(self._tanda, "--url", self.broker_url, *arguments)

    def request(self, method: str, path: str, json: object = None) -> urllib3.BaseHTTPResponse:
        """Send a request to the service's API."""
        return urllib3.request(method, self.api_url + path, json=json, timeout=TIMEOUT_S)

    def _start(self, name: str, command: list[str]) -> Process:
        log = self.directory / f"{name}.log"
        process = Process(command, log, cwd=self.directory, env=self._environment)
        self._cleanup.callback(process.stop)
        self.processes.append(process)
        return process

    def _run(self, *command: str) -> None:
        subprocess.run(
            command,
            cwd=self.directory,
            env=self._environment,
            stdout=subprocess.DEVNULL,
            check=True,
        )


def find_broker() -> str:
    name = os.environ.get("TANDA", "tanda")
    if path := shutil.which(name):
        return os.path.abspath(path)
    raise FileNotFoundError(f"the broker {name!r} was not found; set TANDA to its path")


def free_ports(first: int) -> Iterator[int]:
    """Unlike port 0, a fixed port lets the clients find the broker after its restart."""
    for port in range(first, 65536):
        with suppress(OSError):
            socket.create_server(("127.0.0.1", port)).close()
            yield port
