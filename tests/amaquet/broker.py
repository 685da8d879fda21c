"""A broker process, with its HTTP API and its command line."""

import http.client
import json
import os
import re
import shutil
import ssl
import subprocess
from pathlib import Path
from typing import Any

from checks import unique, until
from client import AUTH, TIMEOUT_S, Client, FamilyClient, Json

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
BINARY = ROOT / os.environ.get("TANDA", TARGET / "debug/tanda")
FIXTURES = ROOT / "crates/cli/tests/fixtures"
ENVIRONMENT = {k: v for k, v in os.environ.items() if not k.startswith(("TANDA", "RABBITMQ"))}
ADMIN_KEY = "the-bootstrap-key-of-the-amaquet-tests"
NATIVE = "--amaquet-native=127.0.0.1:0"
AUTHENTICATION = f"--auth-bootstrap-apikey={ADMIN_KEY}"
LISTENERS = [
    *(f"--{name}=127.0.0.1:0" for name in ("amaquet", "amqp", "http")),
    *(f"--no-{name}" for name in ("fila", "firemq")),
    *(f"--no-{name}-tls" for name in ("amqp", "http", "fila", "firemq")),
]


class Broker:
    """The listeners take free ports at every start."""

    listeners = LISTENERS

    def __init__(self, directory: Path, *flags: str) -> None:
        assert BINARY.is_file(), f"{BINARY} does not exist: build the broker, or set TANDA"
        self.directory = directory
        self.ports: dict[str, int] = {}
        self._command = [str(BINARY), "serve", "--data-dir=data", *self.listeners, *flags]
        self.launch()

    def launch(self) -> None:
        with (
            (self.directory / "stdout").open("w") as out,
            (self.directory / "log").open("a") as log,
        ):
            self.process = subprocess.Popen(
                self._command, cwd=self.directory, env=ENVIRONMENT, stdout=out, stderr=log
            )

    def wait_until_ready(self) -> None:
        def announcement() -> str:
            assert self.is_running(), (self.directory / "log").read_text()
            text = (self.directory / "stdout").read_text()
            return text if "ready in" in text else ""

        text = until(announcement, "the broker is ready")
        found = re.findall(r"^(.+) listening on \S+:(\d+)", text, re.MULTILINE)
        self.ports = {name: int(port) for name, port in found}

    def is_running(self) -> bool:
        return self.process.poll() is None

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        """Sends SIGKILL, and starts the broker on the same data."""
        self.kill()
        self.launch()
        self.wait_until_ready()

    def remove(self) -> None:
        self.kill()
        shutil.rmtree(self.directory / "data", ignore_errors=True)

    def connect(self, api_key: str | None = ADMIN_KEY, tls: ssl.SSLContext | None = None) -> Client:
        client = Client(self.ports["amaquet-native tls" if tls else "amaquet-native"], tls)
        if api_key:
            client.request(AUTH, api_key=api_key)
        return client

    def connect_family(self) -> FamilyClient:
        client = FamilyClient(self.ports["amaquet"])
        client.request(AUTH, api_key=ADMIN_KEY)
        return client

    def http(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        connection = http.client.HTTPConnection("127.0.0.1", self.ports["http"], timeout=TIMEOUT_S)
        headers = {"Content-Type": "application/json"}
        if AUTHENTICATION in self._command:
            headers["Authorization"] = f"Bearer {ADMIN_KEY}"
        try:
            payload = None if body is None else json.dumps(body)
            connection.request(method, f"/api/tanda/{path}", payload, headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")
        finally:
            connection.close()

    def api(self, method: str, path: str, body: Any = None) -> Any:
        status, answer = self.http(method, path, body)
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer

    def create_api_key(self, *grants: str) -> Json:
        """Returns `key` and `key_id`. A grant is `KIND:PATTERN`."""
        return self.api("POST", "keys", {"name": unique(), "grants": parse_grants(grants)})

    def set_grants(self, key_id: str, *grants: str) -> None:
        self.api("PUT", f"keys/{key_id}/grants", {"grants": parse_grants(grants)})

    def tanda(self, *arguments: str, status: int = 0, stdin: int = subprocess.DEVNULL) -> str:
        """Runs a command in the broker's directory, and returns its errors and output."""
        login = {"TANDA_HTTP": f"127.0.0.1:{self.ports['http']}"}
        if AUTHENTICATION in self._command:
            login["TANDA_API_KEY"] = ADMIN_KEY
        ran = subprocess.run(
            [BINARY, *arguments],
            cwd=self.directory,
            env=ENVIRONMENT | login,
            timeout=TIMEOUT_S,
            stdin=stdin,
            capture_output=True,
            text=True,
            check=False,
        )
        assert ran.returncode == status, ran
        return ran.stderr + ran.stdout


def unpack(fixture: str, source: str, directory: Path) -> None:
    """Fills `data` from the fixture's `source`, which is "data" or "backup"."""
    excluded = [] if source == "data" else ["--exclude=data"]
    archive = FIXTURES / f"{fixture}.tar.gz"
    subprocess.run(["tar", "xzf", archive, *excluded], cwd=directory, check=True)
    if source == "backup":
        restore = [BINARY, "restore", "backup.tanda", "--data-dir=data"]
        subprocess.run(restore, cwd=directory, env=ENVIRONMENT, check=True)


def parse_grants(grants: tuple[str, ...]) -> list[Json]:
    return [dict(zip(("kind", "pattern"), it.split(":"), strict=True)) for it in grants]
