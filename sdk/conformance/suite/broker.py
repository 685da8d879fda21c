"""A broker process, and its HTTP API as an independent view of its state."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Sequence
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from .certificates import Certificates
from .checks import TIMEOUT_S, Json, until

ROOT = Path(__file__).resolve().parents[3]
CARGO_TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
API_KEY = "the-bootstrap-key-of-the-conformance-suite"
FILA_FRAME_BYTES_MAX = 256 * 1024
FIREMQ_FRAME_BYTES_MAX = 2 * 1024 * 1024


def binary() -> str:
    path = ROOT / os.environ.get("TANDA", CARGO_TARGET / "debug/tanda")
    assert path.is_file(), f"{path} does not exist: build the broker, or set TANDA"
    return str(path)


def scenario_flags(certificates: Certificates) -> list[str]:
    """TLS, authentication, and frame limits that small messages can exceed."""
    return [
        f"--tls-certificate={certificates.server_cert}",
        f"--tls-key={certificates.server_key}",
        f"--auth-bootstrap-apikey={API_KEY}",
        "--auth-guest=true",
        f"--limits-max-frame={FILA_FRAME_BYTES_MAX // 1024}KiB",
        f"--limits-firemq-max-frame={FIREMQ_FRAME_BYTES_MAX // 1024}KiB",
        # The default of 10 ms is too short for a debug build on a loaded machine.
        "--script-time-limit=1s",
    ]


class Broker:
    """Listeners take free ports at every start, except those in `fixed_ports`."""

    def __init__(
        self, directory: Path, flags: Sequence[str], fixed_ports: dict[str, int] | None = None
    ) -> None:
        self.ports: dict[str, int] = {}
        self._directory = directory
        has_key = any(API_KEY in flag for flag in flags)
        self._login = {"Authorization": f"Bearer {API_KEY}"} if has_key else {}
        names = ["fila", "firemq", "http", "amqp"]
        if any(flag.startswith("--tls-certificate") for flag in flags):
            names += ["fila-tls", "firemq-tls", "http-tls"]
        listeners = [f"--{name}=127.0.0.1:{(fixed_ports or {}).get(name, 0)}" for name in names]
        unused = ["--no-amqp-tls", "--no-amaquet", "--no-amaquet-tls"]
        self._command = [binary(), "serve", "--data-dir=data", *listeners, *unused, *flags]
        self._launch()

    def _launch(self) -> None:
        environment = {k: v for k, v in os.environ.items() if not k.startswith(("TANDA", "RABBITMQ"))}
        with (self._directory / "stdout").open("w") as out, (self._directory / "stderr").open("a") as err:
            self.process = subprocess.Popen(
                self._command, cwd=self._directory, env=environment, stdout=out, stderr=err
            )

    def wait_until_listening(self) -> None:
        def announcement() -> str:
            assert self.process.poll() is None, (self._directory / "stderr").read_text()
            text = (self._directory / "stdout").read_text()
            return text if "ready in" in text else ""

        text = until(announcement, "the broker is ready", 3 * TIMEOUT_S)
        found = re.findall(r"^(.+) listening on \S+:(\d+)", text, re.MULTILINE)
        self.ports = {name.replace(" ", "-"): int(port) for name, port in found}

    def environment(self) -> dict[str, str]:
        """The environment in which an example uses this broker."""
        return os.environ | {
            "TANDA_URL": f"http://127.0.0.1:{self.ports['http']}",
            "TANDA_ADDR": f"127.0.0.1:{self.ports['fila']}",
            "TANDA_HTTP_URL": f"http://127.0.0.1:{self.ports['http']}",
            "TANDA_FIREMQ_URL": f"fire://guest:guest@127.0.0.1:{self.ports['firemq']}/",
        }

    def kill(self) -> None:
        self.ports = {}
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        """Sends SIGKILL, and starts the broker on the same data."""
        self.kill()
        self._launch()
        self.wait_until_listening()

    def remove(self) -> None:
        self.kill()
        shutil.rmtree(self._directory / "data", ignore_errors=True)

    def request(
        self, method: str, path: str, body: Json | None = None, reused: HTTPConnection | None = None
    ) -> tuple[int, Any]:
        connection = reused or HTTPConnection("127.0.0.1", self.ports["http"], timeout=TIMEOUT_S)
        try:
            headers = {"Content-Type": "application/json", **self._login}
            connection.request(method, f"/api/{path}", None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or "null")
        finally:
            if not reused:
                connection.close()

    def api(
        self, path: str, method: str = "GET", body: Json | None = None, reused: HTTPConnection | None = None
    ) -> Any:
        status, answer = self.request(method, path, body, reused)
        assert status < 300, f"{method} {path}: {status} {answer}"
        return answer

    def exists(self, kind: str, name: str) -> bool:
        """`kind` is `queues` or `exchanges`."""
        status, answer = self.request("GET", f"{kind}/%2F/{name}")
        assert status in (200, 404), answer
        return status == 200

    def has_connection(self, name: str) -> bool:
        return any(it.get("user_provided_name") == name for it in self.api("connections"))

    def wait_for(self, queue: str, **expected: int) -> None:
        """Waits until the queue's counts, such as `depth` and `in_flight`, have these values."""
        seen: Json = {}

        def matches() -> bool:
            status, answer = self.request("GET", f"tanda/queues/{queue}")
            seen.clear()
            seen.update({name: answer["counts"][name] for name in expected} if status == 200 else answer)
            return seen == expected

        try:
            until(matches, "")
        except AssertionError:
            raise AssertionError(f"the broker reports {seen} for {queue}, expected {expected}") from None
